package tcpflow

import (
	"io"

	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
)

// Numbers is the state from which all cores of a host derive their initial sequence numbers and SYN
// cookies. The zero value is ready for use. It is safe for concurrent use once the Sets have started.
type Numbers struct {
	started bool
	secret  tcpconn.Secret
	// The cores share cookieSecret, because a client's ACK may arrive in another queue than its SYN.
	cookieSecret tcpconn.Secret
	reopened     reopened
}

// start sets the secrets, unless another core has done so.
func (n *Numbers) start(random io.Reader, cookieSecret tcpconn.Secret) {
	if n.started {
		return
	}
	n.started = true
	n.cookieSecret = cookieSecret
	io.ReadFull(random, n.secret[:])
}
