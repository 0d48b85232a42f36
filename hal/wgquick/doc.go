// Package wgquick is the driver "wireguard:". It puts a host on the WireGuard network of a wg-quick file, without root and
// without an interface of the kernel. The protocol is wireguard-go's. Package ringtail does not import this driver, so that
// only programs that use WireGuard link it:
//
//	import _ "github.com/ringtail-net/ringtail/hal/wgquick"
//
//	host, err := ringtail.Open(ringtail.Config{HAL: "wireguard:wg0.conf"}) // or --hal wireguard:wg0.conf
//
// An import of the module hal/wireguard has the same effect. The command ringtail links the driver.
//
// # The file
//
// The file is one of wg-quick(8), in UTF-8 or UTF-16, of at most 4 MiB. It is read once. Errors name the line. Neither
// they nor the log contain a key. Warnings go to the host's logger, or else to the output of its flags.
//
//	Address         the host's addresses, unless it has --addr
//	DNS             its name servers, unless it has --dns, and its search domains, unless it has some
//	MTU             see below. --mtu replaces it, up to 1500 or the file's value. Below 1280 there is no IPv6
//	AllowedIPs      its routes. Their gateways, 169.254.255.254 and fe80::ffff:fffe, are made up
//	ListenPort      the UDP port, on all addresses of the machine. If it is missing, any free one
//	PreUp, PostUp   never run, nor are PreDown and PostDown. There is one warning
//	FwMark, Table   ignored, as is SaveConfig
//
// Sections of other programs, such as wireproxy's [Socks5], are skipped with a warning. Files of AmneziaWG are refused.
// Settings without a value are ignored.
//
// The host reaches only AllowedIPs, so its DNS servers have to be among them. A dial to any other address fails at once. For
// more than 1,024 prefixes the host gets default routes instead, and the driver rejects the other destinations by ICMP.
//
// # MTU
//
// If the file has no MTU, the driver subtracts 80 bytes from the MTU of the narrowest route to an endpoint, or else of the
// default route, as wg-quick does. The result is at most 1420, and at least 1280 unless the file has IPv4 addresses only.
//
// The path may turn out to be narrower, for example behind a PPPoE router. The kernel then sends datagrams in fragments, and
// the driver makes the host's TCP reduce its segments (RFC 1191, RFC 8201), but not below packets of 1280 bytes.
//
// Other systems than Linux take 1420, and fragment what does not fit.
//
// # Endpoints
//
// The machine's resolver resolves the name of an Endpoint, outside of the tunnel. Open fails if the name does not exist.
// After any other error of the resolver the host starts, with a warning. Every 30 s the name is resolved again, if the
// peer's last handshake is older than 135 s. So the tunnel follows a peer to a new address.
//
// If the name has several addresses, the first handshake and every repeated one go to up to eight of them. The address that
// responds first becomes the endpoint.
//
// [hal.Stats] has the endpoint of each peer and the age of its last handshake. So have ringtail ss and the metric
// ringtail_interface_handshake_age_seconds. A peer's name there is its first prefix of AllowedIPs.
//
// # Memory
//
// wireguard-go keeps each packet in a buffer of 64 KiB. On Linux an idle tunnel has 25 MB of them, most of which are
// never touched. The driver lets a few hundred packets in at a time, so a bulk transfer adds some 35 MB. So
// does each peer without a handshake, at most: of more than 512 packets that wait for one, the older ones are dropped.
//
// The trap: WireGuard does not answer a peer with a wrong key, so Open and Ready succeed and dials time out. The last
// handshake is "never" then. Also, every peer reaches every port on which the host listens: a firewall in PostUp does
// not exist here.
package wgquick
