package direct

// GracefulClose is embedded in the api.Request.Opt of the reads and the shutdown by which the queue
// API closes a stream gracefully. Such an op reopens a stream that is shut down only for reading.
// Otherwise the reads would report EOF before the peer has closed, and the peer's further bytes
// would reset the connection.
type GracefulClose struct{}

func (GracefulClose) closesGracefully() {}

// IsGracefulClose reports whether an api.Option embeds [GracefulClose].
func IsGracefulClose(option any) bool {
	_, ok := option.(interface{ closesGracefully() })
	return ok
}
