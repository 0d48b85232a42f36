// Package redis tests Redis clients and servers on Ringtail hosts: go-redis as the client and
// redcon as the server, and also against redis-server and redis-benchmark over a TAP device.
//
// Package database has the recipe for a client with TLS, names and a check of idle connections.
package redis
