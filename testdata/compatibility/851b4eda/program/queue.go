package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// next returns the next completion of the completion queue.
func next(lib *api.LibOS) api.Completion {
	var out [1]api.Completion
	must(lib.WaitNext(context.Background(), out[:]))
	return out[0]
}

// useTimers starts timers with and without a queue.
func useTimers(lib *api.LibOS) {
	fmt.Println("timers:")
	qd := must(lib.Socket(api.TCP))
	check(lib.SetUserData(qd, "the socket"))
	names := map[api.Token]string{}
	printNext := func() {
		c := next(lib)
		fmt.Printf("  %s: OpTimer %v, has a queue %v, user data %v, failed %v, canceled %v\n",
			names[c.Token], c.Op == api.OpTimer, c.QD == qd, c.UserData, c.Err != nil, errors.Is(c.Err, syscall.ECANCELED))
	}

	start := time.Now()
	names[must(lib.Timer(qd, time.Hour))] = "an hour"
	names[must(lib.Timer(0, 0))] = "zero"
	submitted := []api.Submission{{Op: api.OpTimer, QD: qd, Timeout: 20 * time.Millisecond}}
	check(lib.SubmitAll(submitted))
	names[submitted[0].Token] = "20 ms"
	printNext()
	printNext()
	fmt.Println("  the timer was early:", time.Since(start) < 20*time.Millisecond)

	day := must(lib.Timer(0, 24*time.Hour))
	names[day] = "a day"
	check(lib.Cancel(day))
	printNext()
	check(lib.Close(qd))
	printNext()

	submitted = []api.Submission{{Op: api.OpPop, QD: qd}, {Op: api.OpTimer, Timeout: time.Millisecond}}
	check(lib.SubmitAll(submitted))
	names[submitted[1].Token] = "after a failed submission"
	c := must(lib.Wait(context.Background(), submitted[0].Token))
	fmt.Printf("  a pop of the closed queue: EBADF %v, user data %v\n", errors.Is(c.Err, syscall.EBADF), c.UserData)
	printNext()
}

// serveQueue greets one client, and closes the connection gracefully.
func serveQueue(lib *api.LibOS) {
	fmt.Println("user data:")
	listener := must(lib.Socket(api.TCP))
	check(lib.SetUserData(listener, "the listener"))
	check(lib.Bind(listener, netip.MustParseAddrPort("10.77.0.2:81")))
	check(lib.Listen(listener, 8))
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		askFromPeer("10.77.0.2:81")
	}()

	must(lib.Accept(listener))
	accepted := next(lib)
	check(accepted.Err)
	must(lib.Timer(accepted.New, 0))
	timer := next(lib)

	check(lib.SetUserData(accepted.New, "the connection"))
	push := must(lib.Push(accepted.New, api.SGAOf([]byte("the queue API"))))
	closing := must(lib.GracefulClose(accepted.New, time.Minute))
	pushed := must(lib.Wait(context.Background(), push))
	closed := must(lib.Wait(context.Background(), closing))

	<-answered
	fmt.Println("  the accept has:", accepted.UserData)
	fmt.Println("  a new queue has:", timer.UserData)
	fmt.Printf("  the push has: %v, %d bytes, error %v\n", pushed.UserData, pushed.N, pushed.Err)
	fmt.Printf("  the close has: %v, error %v\n", closed.UserData, closed.Err)
}
