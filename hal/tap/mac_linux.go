package tap

import (
	"crypto/sha256"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
)

// stableMAC returns a MAC address for our end of an interface. It stays the same while
// the namespace exists, because other stations keep it in their neighbor tables. It
// depends on the host name and on the namespace of the calling thread, since two machines
// or two namespaces may have interfaces of one name. It is locally administered (IEEE Std
// 802, section 8.4.4).
func stableMAC(ifname string) hal.MAC {
	host, _ := os.Hostname() // if it fails, the rest still differs in most cases
	var st unix.Stat_t
	_ = unix.Stat("/proc/thread-self/ns/net", &st)
	sum := sha256.Sum256(fmt.Appendf(nil, "ringtail tap %s %d %s", ifname, st.Ino, host))
	m := hal.MAC(sum[:6])
	m[0] = m[0]&^1 | 2
	return m
}
