package schedule

import "time"

// These functions leak a sender with every seed. In a test file, it would pass for a helper of the test.

func answerLate() {
	answer := make(chan int)
	go func() {
		time.Sleep(50 * time.Millisecond)
		answer <- 1
	}()
}

// The loser waits with the address of i, which is in the same closure as the channel.
func hedge() {
	answers := make(chan int)
	for _, i := range []int{1, 2} {
		i := i
		go func() { answers <- i }()
	}
	<-answers
}

type call struct {
	done   chan *call
	origin *call
}

// The value to send is in the heap, and leads back to the channel.
func sendCall() {
	c := &call{done: make(chan *call)}
	c.origin = c
	go func() { c.done <- c.origin }()
}
