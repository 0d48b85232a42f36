// Package wireguard links the driver that connects a host to a WireGuard network, without root
// privileges or a kernel interface:
//
//	import _ "github.com/ringtail-net/ringtail/hal/wireguard"
//
//	host, err := ringtail.Open(ringtail.Config{HAL: "wireguard:wg0.conf"}) // or --hal wireguard:wg0.conf
//
// The directory example contains a complete program. The driver itself is implemented and
// documented in [github.com/ringtail-net/ringtail/hal/wgquick]. Importing that package has the same
// effect, and a program may import both.
//
// This package is a separate module, so your go.mod must require it in addition to Ringtail.
// Package wgquick is part of Ringtail's main module.
package wireguard

import _ "github.com/ringtail-net/ringtail/hal/wgquick" // registers the driver
