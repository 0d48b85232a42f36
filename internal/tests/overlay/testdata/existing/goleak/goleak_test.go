// Package goleak has a test that passes, after which its TestMain fails.
package goleak

import (
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func startWorker() (stop func()) {
	done := make(chan bool)
	go func() { <-done }()
	return func() { close(done) }
}

func TestStopsItsWorker(t *testing.T) { startWorker()() }

func TestForgetsItsWorker(t *testing.T) { startWorker() }

// The search finds this goroutine too, so the seed has two errors.
func TestForgetsASender(t *testing.T) { go func() { make(chan int) <- 1 }() }
