package gateway

import (
	"context"
	"io"
	"sync"
	"time"
)

// The defaults of a Gateway and of a Forwarder.
const (
	defaultTimeout = 15 * time.Second
	defaultIdle    = time.Minute
)

// serveUntilError is the loop of every socket of this package. It calls next, which waits for one request on the socket
// and starts its goroutine, until next fails. Then it closes the socket, ends the context of the goroutines, and waits
// for them. The end of ctx closes the socket too, and the result is then nil.
func serveUntilError(ctx context.Context, socket io.Closer, next func(context.Context, *sync.WaitGroup) error) (err error) {
	var running sync.WaitGroup
	defer running.Wait()
	serving, stop := context.WithCancel(ctx)
	defer stop()
	running.Go(func() {
		<-serving.Done()
		socket.Close()
	})
	for err == nil {
		err = next(serving, &running)
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}
