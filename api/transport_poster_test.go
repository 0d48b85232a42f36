package api_test

import (
	"testing"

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
