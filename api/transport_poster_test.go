package api_test

import (
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/ringtail-net/ringtail/api"
)

// A poster is a stub that counts posted ops.
type poster struct {
	stub
	posted int
}

func (p *poster) Post(op *api.Op) {
	p.posted++
	p.Submit(op)
}

func (p *poster) RunPosted() {}

// An op is posted while there are completions to take. The last one is submitted.
func TestLastOpIsSubmitted(t *testing.T) {
	p := new(poster)
	l := api.New(p, api.Config{})
	qd, err := l.Socket(api.TCP)
	if err != nil {
		t.Fatal(err)
	}
	pop := func() {
		if _, err := l.Pop(qd); err != nil {
			t.Fatal(err)
		}
	}
	pop() // there are no completions: it is submitted, and done at once
	if pop(); p.posted != 1 {
		t.Errorf("%d posted with a completion left to take", p.posted)
	}
	if n := l.Poll(make([]api.Completion, 3)); n != 2 {
		t.Fatalf("%d completions", n)
	}
	if pop(); p.posted != 1 {
		t.Error("an op that is alone was posted")
	}
}

// A lazyPoster executes posted ops only in RunPosted.
type lazyPoster struct {
	*turnerStub
	posted []*api.Op
	count  int // of all
}

func (p *lazyPoster) Post(op *api.Op) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.posted = append(p.posted, op)
	p.count++
}

func (p *lazyPoster) RunPosted() {
	p.mu.Lock()
	posted := p.posted
	p.posted = nil
	p.mu.Unlock()
	for _, op := range posted {
		p.Submit(op)
	}
}

// While a woken goroutine has not run yet, ops are posted. They are executed when it runs, even if it
// submits nothing.
func TestPostedOpsRunAfterWake(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // so that the woken goroutine does not run at once
	var counts []int
	for range 20 { // it does if the runtime interrupts this one
		synctest.Test(t, func(t *testing.T) {
			p := &lazyPoster{turnerStub: newTurnerStub()}
			l, ids := held(p, &p.stub, 2)
			defer l.Exit()
			qd := must1(l.Socket(api.TCP))
			for _, id := range ids {
				go l.Wait(ctx, id)
				synctest.Wait()
			}
			must(l.Cancel(ids[1])) // the other one sleeps in the transport
			must1(l.LocalAddr(qd))
			counts = append(counts, p.count)
		})
		if counts[len(counts)-1] == 1 {
			return
		}
	}
	t.Errorf("the numbers of posted ops are %d, want 1", counts)
}
