// Package gateway is the router and the name server of guests.
package gateway
