// Package intercept tests a transparent proxy from its clients' side: interception without an address,
// full-cone UDP and pings, on each kind of host.
package intercept
