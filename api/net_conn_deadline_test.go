package api_test

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/contract/direct"
)

// A parkingStub is a transport and its sockets. A direct read always waits, and read says how it ends.
type parkingStub struct {
	latePoster
	read  func(direct.Reader)
	holds int
}

func (p *parkingStub) DirectParts() direct.Parts { return direct.Parts{Transport: p, Parks: true} }
func (p *parkingStub) EndRead()                  {}
func (p *parkingStub) Hold() direct.Locker       { p.holds++; return nil }

func (p *parkingStub) Submit(op *api.Op) {
	if op.Kind != api.KindSocket {
		p.stub.Submit(op)
		return
	}
	op.NewSock = p
	op.Complete()
}

func (p *parkingStub) Read(_ []byte, r direct.Reader) (n int, waits bool) {
	p.read(r)
	return 0, true
}

// The deadline passes after the op of a parked read has taken bytes from the stream.
func TestLateDeadlineLosesNoBytes(t *testing.T) {
	p := new(parkingStub)
	l := api.New(p, api.Config{})
	defer l.Exit()
	c := must1(l.Net().Dial("tcp", "10.0.0.1:7"))
	p.read = func(r direct.Reader) {
		op := r.Op().(*api.Op)
		op.N = 1
		op.Complete()
		must(c.SetReadDeadline(time.Unix(1, 0)))
	}
	if n, err := c.Read(make([]byte, 1)); n != 1 || err != nil {
		t.Errorf("the read has returned %d, %v", n, err)
	}
}

// A read after its deadline makes no op, but must fail like a read whose op the deadline has ended.
func TestReadsBeforeAndAfterTheDeadlineFailAlike(t *testing.T) {
	p := new(parkingStub)
	l := api.New(p, api.Config{})
	defer l.Exit()
	c := must1(l.Net().Dial("tcp", "10.0.0.1:7"))
	p.hold = true
	p.read = func(r direct.Reader) {
		p.Submit(r.Op().(*api.Op))
		must(c.SetReadDeadline(time.Unix(1, 0)))
	}
	_, before := c.Read(make([]byte, 1))
	_, after := c.Read(make([]byte, 1))
	if !errors.Is(before, os.ErrDeadlineExceeded) || *after.(*net.OpError) != *before.(*net.OpError) {
		t.Errorf("the reads have failed with %q and %q", before, after)
	}
	if must(c.Close()); p.holds == 0 {
		t.Error("Close has tried no direct call, as if the connection were still in use")
	}
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Errorf("after Close, the read has failed with %v", err)
	}
}

// The deadline has ended a parked read, but has been lifted before the read could fail.
func TestLiftedDeadlineFailsNoRead(t *testing.T) {
	p := new(parkingStub)
	l := api.New(p, api.Config{})
	defer l.Exit()
	c := must1(l.Net().Dial("tcp", "10.0.0.1:7"))
	p.read = func(r direct.Reader) {
		must(c.SetReadDeadline(time.Unix(1, 0)))
		r.Op()
		must(c.SetReadDeadline(time.Time{}))
	}
	if _, err := c.Read(make([]byte, 1)); os.IsTimeout(err) {
		t.Error(err)
	}
}

func TestEarlierDeadlineReplacesTheTimer(t *testing.T) {
	clock := &manualClock{now: time.Now()}
	l := api.New(clock, api.Config{})
	defer l.Exit()
	c := must1(l.Net().Dial("tcp", "10.0.0.1:7"))
	must(c.SetReadDeadline(clock.Now().Add(time.Hour)))
	must(c.SetReadDeadline(clock.Now().Add(time.Second)))
	clock.step(time.Second)
	if _, err := c.Read(make([]byte, 1)); !os.IsTimeout(err) {
		t.Errorf("after the earlier deadline, a read has returned %v", err)
	}
}
