package script

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// sockopt is a socket option. Scripts use its name in C.
type sockopt struct {
	make func(a arg, was api.Option) api.Option // converts the value in a script
	kind api.Option                             // any value of its type
	show func(api.Option) string                // returns the value in the language of scripts
}

func number(o api.Option) string { return fmt.Sprint(o) }

func boolText(b bool) string {
	if b {
		return "1"
	}
	return "0"
}

func numberOption[T interface {
	~int
	api.Option
}]() *sockopt {
	return &sockopt{func(a arg, _ api.Option) api.Option { return T(a.value()) }, T(0), number}
}

func boolOption[T interface {
	~bool
	api.Option
}]() *sockopt {
	return &sockopt{func(a arg, _ api.Option) api.Option { return T(a.value() != 0) }, T(false),
		func(o api.Option) string { return boolText(bool(o.(T))) }}
}

// tosOption is api.DSCP as a byte of the IP header. Its lowest two bits are the ECN field, and are ignored.
var tosOption = &sockopt{func(a arg, _ api.Option) api.Option { return api.DSCP(a.value() >> 2) }, api.DSCP(0),
	func(o api.Option) string { return fmt.Sprint(o.(api.DSCP) << 2) }}

// keepAlive returns the option for one field of api.KeepAlive.
func keepAlive(set func(*api.KeepAlive, int64), get func(api.KeepAlive) int64) *sockopt {
	return &sockopt{func(a arg, was api.Option) api.Option {
		k := was.(api.KeepAlive)
		set(&k, a.value())
		return k
	}, api.KeepAlive{}, func(o api.Option) string { return fmt.Sprint(get(o.(api.KeepAlive))) }}
}

// optionsByName are the supported options. The level of a call is ignored.
var optionsByName = map[string]*sockopt{
	"TCP_NODELAY":       boolOption[api.NoDelay](),
	"TCP_MAXSEG":        numberOption[api.MaxSegment](),
	"TCP_NOTSENT_LOWAT": numberOption[api.UnsentLimit](),
	"SO_RCVBUF":         numberOption[api.ReadBuffer](),
	"SO_SNDBUF":         numberOption[api.WriteBuffer](),
	"SO_REUSEADDR":      boolOption[api.ReuseAddr](),
	"SO_BROADCAST":      boolOption[api.Broadcast](),
	"IP_TTL":            numberOption[api.TTL](),
	"IPV6_UNICAST_HOPS": numberOption[api.TTL](),
	"IP_TOS":            tosOption,
	"IPV6_TCLASS":       tosOption,
	"IP_DONTFRAG":       boolOption[api.DontFragment](),
	"IPV6_DONTFRAG":     boolOption[api.DontFragment](),
	"IP_MULTICAST_TTL":  numberOption[api.MulticastTTL](),
	"TCP_CONGESTION":    {func(a arg, _ api.Option) api.Option { return api.Congestion(a.data) }, api.Congestion(""), number},
	"TCP_USER_TIMEOUT": {func(a arg, _ api.Option) api.Option {
		return api.UserTimeout(time.Duration(a.value()) * time.Millisecond)
	}, api.UserTimeout(0),
		func(o api.Option) string { return fmt.Sprint(time.Duration(o.(api.UserTimeout)).Milliseconds()) }},
	"SO_LINGER":          {linger, api.Linger(0), showLinger},
	"RINGTAIL_PUSHACKED": {func(a arg, _ api.Option) api.Option { return api.PushCompletion(a.value()) }, api.Accepted, number},
	"RINGTAIL_ECN":       boolOption[api.ECN](),
	"SO_KEEPALIVE": keepAlive(func(k *api.KeepAlive, v int64) { k.On = v != 0 }, func(k api.KeepAlive) int64 {
		if k.On {
			return 1
		}
		return 0
	}),
	"TCP_KEEPIDLE":  keepAlive(func(k *api.KeepAlive, v int64) { k.Idle = time.Duration(v) * time.Second }, func(k api.KeepAlive) int64 { return int64(k.Idle / time.Second) }),
	"TCP_KEEPINTVL": keepAlive(func(k *api.KeepAlive, v int64) { k.Interval = time.Duration(v) * time.Second }, func(k api.KeepAlive) int64 { return int64(k.Interval / time.Second) }),
	"TCP_KEEPCNT":   keepAlive(func(k *api.KeepAlive, v int64) { k.Count = int(v) }, func(k api.KeepAlive) int64 { return int64(k.Count) }),
}

func optionNames() string {
	return strings.Join(slices.Sorted(maps.Keys(optionsByName)), ", ")
}

// value returns the number of an argument, or the first one of a list.
func (a arg) value() int64 {
	if a.kind == argList && len(a.list) > 0 {
		return a.list[0]
	}
	return a.n
}

// linger converts [on, seconds], or seconds.
func linger(a arg, _ api.Option) api.Option {
	if a.kind == argList && len(a.list) == 2 {
		if a.list[0] == 0 {
			return api.Linger(-1)
		}
		return api.Linger(time.Duration(a.list[1]) * time.Second)
	}
	return api.Linger(time.Duration(a.value()) * time.Second)
}

func showLinger(o api.Option) string {
	if l := o.(api.Linger); l >= 0 {
		return fmt.Sprintf("[1, %d]", time.Duration(l)/time.Second)
	}
	return "[0, 0]"
}

func (o *sockopt) put(lib *api.LibOS, qd api.QD, a arg) error {
	was := o.kind
	if _, ok := was.(api.KeepAlive); ok {
		var err error
		if was, err = lib.Option(qd, o.kind); err != nil {
			return err
		}
	}
	return lib.SetOption(qd, o.make(a, was))
}

// compare returns an error if the option has another value than the script expects.
func (o *sockopt) compare(lib *api.LibOS, qd api.QD, a arg) error {
	v, err := lib.Option(qd, o.kind)
	if err != nil || a.kind == argEllipsis {
		return err
	}
	want := fmt.Sprint(a.value())
	switch {
	case a.kind == argData:
		want = string(a.data)
	case a.kind == argList && len(a.list) == 2:
		want = fmt.Sprintf("[%d, %d]", a.list[0], a.list[1])
	}
	if have := o.show(v); have != want {
		return fmt.Errorf("the value differs: expected %s, seen %s", want, have)
	}
	return nil
}

// sameAddr returns an error if an address is another than the script expects.
func (r *runner) sameAddr(a arg, local bool, have netip.AddrPort, err error) error {
	if err != nil || a.kind == argEllipsis {
		return err
	}
	if want := r.address(a, local); want != have {
		return fmt.Errorf("the address differs: expected %v, seen %v", want, have)
	}
	return nil
}
