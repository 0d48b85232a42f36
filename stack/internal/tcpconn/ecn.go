package tcpconn

// ecn is the state of Explicit Congestion Notification (RFC 3168, section 6.1). The zero value is a connection without it.
type ecn struct {
	on    bool   // both ends have agreed on it
	marks uint32 // received segments with CE
}
