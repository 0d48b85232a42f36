package transporttest

import "github.com/ringtail-net/ringtail/api"

// Place returns a transport that makes its sockets inside do, which runs a function in a network
// namespace. t uses the operating system's sockets.
func Place(t api.Transport, do func(func() error) error) api.Transport { return &placed{t, do} }

type placed struct {
	api.Transport
	do func(func() error) error
}

func (p *placed) Submit(op *api.Op) {
	if op.Kind != api.KindSocket {
		p.Transport.Submit(op)
		return
	}
	if err := p.do(func() error { p.Transport.Submit(op); return nil }); err != nil {
		panic(err) // the op is lost
	}
}
