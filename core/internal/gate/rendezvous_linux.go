package gate

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// A process that lets others join a port listens on an abstract Unix socket, the rendezvous. Its name has the
// interface, the scope and a random part, so that nobody can take it first. Others find it in /proc/net/unix.
// Anybody can create such a name or connect to it, so both sides check their peer (peer_linux.go).

// namePrefix has the version of the protocol and of the board's layout.
const namePrefix = "@ringtail-port-1"

// meetingTime is how long a process waits for another one, which may be stopped.
const meetingTime = 5 * time.Second

// A rendezvous is the listener on which a process offers a port.
type rendezvous struct{ *net.UnixListener }

// openRendezvous publishes a name. Callers wait in its backlog until serve runs.
func openRendezvous(index int, scope Scope) (*rendezvous, error) {
	name := fmt.Sprintf("%s,%d,%s,%t,%s", namePrefix, index, scope.Addr, scope.DualStack, rand.Text())
	l, err := net.ListenUnix("unixpacket", &net.UnixAddr{Name: name})
	if err != nil {
		return nil, err
	}
	return &rendezvous{l}, nil
}

// close closes the rendezvous, which may be nil.
func (r *rendezvous) close() {
	if r != nil {
		r.Close()
	}
}

// parseName returns the scope in the name of a rendezvous on an interface.
func parseName(name string, index int) (_ Scope, ok bool) {
	parts := strings.Split(name, ",")
	if len(parts) != 5 || parts[0] != namePrefix || parts[1] != strconv.Itoa(index) {
		return Scope{}, false
	}
	addr, err := netip.ParseAddrPort(parts[2])
	return Scope{Addr: addr, DualStack: parts[3] == "true"}, err == nil
}

// findRendezvous returns the names that overlap a scope, with their own scopes.
func findRendezvous(index int, scope Scope) map[string]Scope {
	table, _ := os.ReadFile("/proc/thread-self/net/unix") // without /proc no process can offer a port
	found := map[string]Scope{}
	for name := range strings.FieldsSeq(string(table)) {
		if !strings.HasPrefix(name, namePrefix) {
			continue
		}
		if other, ok := parseName(name, index); ok && other.Overlaps(scope) {
			found[name] = other
		}
	}
	return found
}

// serve sends an offer to each caller that passes the checks, until the rendezvous is closed. newOffer returns
// descriptors that serve closes.
func (r *rendezvous) serve(newOffer func() ([]int, error), refused func(error)) {
	var callers sync.WaitGroup
	defer callers.Wait()
	for {
		c, err := r.AcceptUnix()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // the process has no descriptor left
			time.Sleep(roundTime)
			continue
		}
		p := peer{conn: c, name: r.Addr().String()}
		if err := p.checkUser(); err != nil {
			c.Close()
			refused(err)
			continue
		}
		callers.Go(func() {
			defer c.Close()
			if err := p.checkCapability(time.Now().Add(meetingTime)); err != nil {
				refused(err)
			} else if fds, err := newOffer(); err == nil {
				_ = p.send(fds...) // the caller reports a missing offer
				closeAll(fds...)
			}
		})
	}
}

// An offer holds the descriptors of a port that another process has sent. Each is -1 once it has a new owner.
type offer struct {
	scope               Scope
	memory, sink, guard int
	socket              int // the listening socket; -1 unless the sender shares it
}

func (o *offer) close() { closeAll(o.memory, o.sink, o.guard, o.socket) }

// collectOffers asks all processes that offer a port whose scope overlaps the given one. The error describes
// those that have sent nothing. The caller must close the offers.
func collectOffers(index int, scope Scope, deadline time.Time) (offers []*offer, failure error) {
	var mu sync.Mutex
	var calls sync.WaitGroup
	record := func(o *offer, err error) {
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			failure = err
		} else {
			offers = append(offers, o)
		}
	}
	for name, other := range findRendezvous(index, scope) {
		c, err := net.DialUnix("unixpacket", nil, &net.UnixAddr{Name: name})
		if err != nil {
			record(nil, err)
			continue
		}
		p := peer{conn: c, name: name, isServer: true}
		if err := p.checkUser(); err != nil {
			c.Close()
			record(nil, err)
			continue
		}
		calls.Go(func() {
			defer c.Close()
			record(receiveOffer(p, other, deadline))
		})
	}
	calls.Wait()
	return offers, failure
}

func receiveOffer(p peer, scope Scope, deadline time.Time) (*offer, error) {
	if err := p.checkCapability(deadline); err != nil {
		return nil, err
	}
	fds, err := p.receive(3, maxDescriptors)
	if err != nil {
		return nil, err
	}
	fds = append(fds, -1)
	return &offer{scope: scope, memory: fds[0], sink: fds[1], guard: fds[2], socket: fds[3]}, nil
}

// closeAll closes the descriptors that are not -1.
func closeAll(fds ...int) {
	for _, fd := range fds {
		if fd >= 0 {
			unix.Close(fd)
		}
	}
}
