// Package tls tests crypto/tls over Ringtail connections. crypto/tls wraps the listeners and
// connections of the net API just as it wraps those of package net:
//
//	ln, err := host.Net().Listen("tcp", ":443")
//	secure := tls.NewListener(ln, config)
//
//	conn, err := host.Net().DialContext(ctx, "tcp", "10.0.0.1:443")
//	client := tls.Client(conn, config)
//
// [tls.Dial] uses the kernel's network instead, so dial through the host and wrap the connection.
package tls
