// Package wireguard links the driver that puts a host on a WireGuard network, without root and without an interface of the
// kernel:
//
//	import _ "github.com/ringtail-net/ringtail/hal/wireguard"
//
//	host, err := ringtail.Open(ringtail.Config{HAL: "wireguard:wg0.conf"}) // or --hal wireguard:wg0.conf
//
// The directory example has a whole program. The driver and its documentation are in
// [github.com/ringtail-net/ringtail/hal/wgquick]. Importing that package has the same effect, and a program may import both.
//
// The trap: this package is a module of its own, so a go.mod has to require it beside Ringtail. Package wgquick is part of
// Ringtail's module.
package wireguard

import _ "github.com/ringtail-net/ringtail/hal/wgquick" // registers the driver
