package workaround

import (
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/stack/internal/gvtcp/inline"
	"github.com/ringtail-net/ringtail/stack/internal/unexported"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// A tested version of gVisor may lack a field only if it has fixed the bug that needs it.
func TestFieldsExist(t *testing.T) {
	err := Missing()
	if version, _ := inline.Version(); version >= "v0.0.0-20261224034646" {
		err = errors.Join(errSender, errReceiver, errWindow, errProbing, errTimeWait)
	}
	if err != nil {
		t.Error(err)
	}
}

func TestMissingFieldStopsOnlyItsUsers(t *testing.T) {
	// Each of these reports whether its function has worked on the result of newEndpoint.
	works := map[string]func(*tcp.Endpoint) bool{
		"AcksUnsent":   func(ep *tcp.Endpoint) bool { return AcksUnsent(ep, 2) },
		"ConnectionOf": func(ep *tcp.Endpoint) bool { return ConnectionOf(ep).Next == 1 },
		"OutOfOrder":   func(ep *tcp.Endpoint) bool { return OutOfOrder(ep) == 1 },
		"ProbesWindow": ProbesWindow,
		"TimeWaitOf":   func(ep *tcp.Endpoint) bool { return TimeWaitOf(ep).Next == 1 },
		"AllowFastRetransmit": func(ep *tcp.Endpoint) bool {
			AllowFastRetransmit(ep)
			return sender.Of(ep).FastRecovery.Last != 0
		},
	}
	if errStart == nil {
		works["AcceptLastBytes"] = func(ep *tcp.Endpoint) bool {
			AcceptLastBytes(ep)
			return *window.Of(ep) != 1
		}
	}
	for field, c := range map[string]struct {
		err   *error
		users []string
	}{
		"sender":        {&errSender, []string{"AcksUnsent", "AllowFastRetransmit", "ConnectionOf"}},
		"receiver":      {&errReceiver, []string{"AcceptLastBytes", "ConnectionOf", "OutOfOrder", "TimeWaitOf"}},
		"window":        {&errWindow, []string{"AcceptLastBytes"}},
		"windowStart":   {&errStart, []string{"AcceptLastBytes"}},
		"probing":       {&errProbing, []string{"ProbesWindow"}},
		"timeWaitTimer": {&errTimeWait, []string{"TimeWaitOf"}},
	} {
		before := *c.err
		*c.err = errors.New("no field " + field)
		if !errors.Is(Missing(), *c.err) {
			t.Errorf("without %s, Missing returns %v", field, Missing())
		}
		for name, f := range works {
			if got, want := f(newEndpoint(t)), !slices.Contains(c.users, name); got != want {
				t.Errorf("without %s, %s works: %v, want %v", field, name, got, want)
			}
		}
		*c.err = before
	}
}

// newEndpoint returns an endpoint without a stack, in a state on which every function has an effect.
func newEndpoint(t *testing.T) *tcp.Endpoint {
	ep := new(tcp.Endpoint)
	for _, name := range []string{"snd", "rcv"} {
		field, err := unexported.Value(reflect.ValueOf(ep), name)
		if err != nil {
			t.Fatal(err)
		}
		field.Set(reflect.New(field.Type().Elem()))
	}
	snd, rcv := sender.Of(ep), receiver.Of(ep)
	snd.SndUna, snd.SndNxt = 1, 1
	rcv.RcvNxt, rcv.PendingBufUsed, rcv.RcvWndScale = 1, 1, 7
	*window.Of(ep), *probing.Of(ep) = 1, true
	return ep
}
