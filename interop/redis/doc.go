// Package redis tests Redis clients and servers on Ringtail hosts: go-redis as the client and
// redcon as the server, and also against redis-server and redis-benchmark over a TAP device. The
// server needs a listener from the host, and the client needs the host's dial function:
//
//	ln, err := host.Net().Listen("tcp", ":6379")
//	redcon.Serve(ln, handler, accept, closed)
//
//	client := redis.NewClient(&redis.Options{
//		Addr:   "10.0.0.1:6379",
//		Dialer: host.Net().DialContext,
//	})
//
// Options.DialTimeout and go-redis's keep-alive apply only to its default dialer. With a custom
// dialer, only the context limits a dial.
package redis
