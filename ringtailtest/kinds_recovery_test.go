package ringtailtest_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail"
)

// The programs of this file go wrong after a timeout, a broken connection or a full buffer.

func actsTwice(r *trial) {
	var orders sharedList
	r.serve("server:80", func(c *lineConn) {
		c.eachLine(func(order string) {
			if r.hasBug || !orders.has(order) {
				orders.add(order)
			}
			c.send(order)
		})
	})
	c, confirmed := r.dial("client", "server:80"), make(chan string, 1000)
	go c.eachLine(func(order string) { confirmed <- order })
	for i := range 5 {
		order := fmt.Sprint("order ", i)
		r.retry(func() error {
			c.send(order)
			for timeout := time.After(forAttempt); ; {
				select {
				case got := <-confirmed:
					if got == order {
						return nil
					}
				case <-timeout:
					return os.ErrDeadlineExceeded
				}
			}
		})
	}
	r.want(orders.len() == 5, "the server has %q", orders.all())
}

func resendsAUsedBody(r *trial) {
	ln, err := r.host("server").Listen("tcp", ":80")
	r.must(err)
	go http.Serve(ln, http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		body, _ := io.ReadAll(request.Body)
		w.Write(body)
	}))
	web := &http.Client{Transport: &http.Transport{DialContext: r.host("client").DialContext}}
	for i := range 3 {
		want := fmt.Sprint("document ", i)
		body := bytes.NewBufferString(want)
		var got []byte
		r.retry(func() error {
			if !r.hasBug {
				body = bytes.NewBufferString(want)
			}
			ctx, cancel := context.WithTimeout(r.ctx, forAttempt)
			defer cancel()
			request, _ := http.NewRequestWithContext(ctx, "PUT", "http://server/", body)
			response, err := web.Do(request)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			got, err = io.ReadAll(response.Body)
			return err
		})
		r.want(string(got) == want, "the server has stored %q", got)
	}
}

// pool returns a function that makes a call on a kept connection, with retries. If redials is true, a
// failed attempt discards that connection.
func (r *trial) pool(timeout time.Duration, redials bool) (call func(request string) string) {
	var c *lineConn
	return func(request string) (response string) {
		r.retry(func() (err error) {
			if c == nil {
				c = r.dial("client", "server:80")
			}
			if response, err = c.call(timeout, request); err != nil && redials {
				c.Close()
				c = nil
			}
			return err
		})
		return response
	}
}

// Setting a value twice does no harm, unless the abandoned attempt arrives after the next value.
func overwritesALaterValue(r *trial) {
	var mu sync.Mutex
	var value string
	r.serve("server:80", func(c *lineConn) {
		c.eachLine(func(line string) {
			mu.Lock()
			if r.hasBug || line > value {
				value = line
			}
			mu.Unlock()
			c.send("ok")
		})
	})
	call := r.pool(forAttempt, true)
	for i := range 5 {
		call(fmt.Sprint("value ", i))
	}
	time.Sleep(forOperation)
	mu.Lock()
	defer mu.Unlock()
	r.want(value == "value 4", "the server has %q", value)
}

func keepsATimedOutConnection(r *trial) {
	r.serve("server:80", echoLines)
	call := r.pool(forAttempt, !r.hasBug)
	for i := range 3 {
		request := fmt.Sprint("get ", i)
		got := call(request)
		r.want(got == request, "the response to %q is %q", request, got)
	}
}

// A caller that has given up leaves a response that nobody waits for.
func blocksOnALateResponse(r *trial) {
	r.serve("server:80", echoLines)
	c := r.dial("client", "server:80")
	var pending sync.Map
	go c.eachLine(func(id string) {
		if done, ok := pending.LoadAndDelete(id); ok {
			select {
			case done.(chan bool) <- true:
			case <-r.ctx.Done():
			}
		}
	})
	calls := 0
	for range 5 {
		r.retry(func() error {
			calls++
			id, done := fmt.Sprint("call ", calls), make(chan bool, 1)
			if r.hasBug {
				done = make(chan bool)
			}
			pending.Store(id, done)
			c.send(id)
			select {
			case <-done:
				return nil
			case <-time.After(2 * time.Second):
				return os.ErrDeadlineExceeded
			}
		})
	}
}

func leaksAConnection(r *trial) {
	r.serve("server:80", echoLines)
	open := 0
	for range 3 {
		r.retry(func() error {
			c := r.dial("client", "server:80")
			open++
			_, err := c.call(forAttempt, "get")
			if err == nil || !r.hasBug {
				c.Close()
				open--
			}
			return err
		})
	}
	r.want(open == 0, "%d connections are still open", open)
}

func leaksAGoroutine(r *trial) {
	r.serve("server:80", echoLines)
	var running atomic.Int32
	for range 2 {
		r.retry(func() error {
			c, result := r.dial("client", "server:80"), make(chan error, 1)
			defer c.Close()
			if r.hasBug {
				result = make(chan error)
			}
			running.Add(1)
			go func() {
				defer running.Add(-1)
				_, err := c.call(forOperation, "get")
				select {
				case result <- err:
				case <-r.ctx.Done():
				}
			}()
			select {
			case err := <-result:
				return err
			case <-time.After(time.Second):
				return os.ErrDeadlineExceeded
			}
		})
	}
	r.waitUntil("all goroutines exit", func() bool { return running.Load() == 0 })
}

func neverRedials(r *trial) {
	r.serve("server:80", echoLines)
	call := r.pool(forOperation, !r.hasBug)
	for range 3 {
		call("get")
	}
}

// The proxy turns a broken connection to its backend into an ordinary close.
func trustsEOF(r *trial) {
	const rows = "row 1\nrow 2\nrow 3\nend\n"
	r.serve("server:80", func(c *lineConn) { io.WriteString(c, rows) })
	proxy := r.host("proxy")
	r.serve("proxy:80", func(c *lineConn) {
		if backend, err := proxy.Dial("tcp", "server:80"); err == nil {
			defer backend.Close()
			io.Copy(c, backend)
		}
	})
	var got []byte
	r.retry(func() (err error) {
		c := r.dial("client", "proxy:80")
		defer c.Close()
		if got, err = io.ReadAll(c); err == nil && !r.hasBug && !bytes.HasSuffix(got, []byte("end\n")) {
			err = io.ErrUnexpectedEOF
		}
		return err
	})
	r.want(string(got) == rows, "got %q", got)
}

// Only a full send buffer shows this bug, so the test cuts one subscriber off.
func blocksOnOneSubscriber(r *trial) {
	const messages = 10
	r.hosts["server"] = r.network.Open(ringtail.Config{Name: "server", WriteBuffer: 4096}).Net()
	subscribed := make(chan func(string))
	r.serve("server:80", func(c *lineConn) {
		queue := make(chan string, messages)
		if r.hasBug {
			subscribed <- func(message string) { c.send(message) }
		} else {
			subscribed <- func(message string) { queue <- message }
			for range messages {
				c.send(<-queue)
			}
		}
		c.line()
	})
	var got sharedList
	var subscribers []func(string)
	slow := r.network.Host("alice")
	r.hosts["alice"] = slow.Net()
	for _, name := range []string{"alice", "bob"} {
		go r.dial(name, "server:80").eachLine(got.add)
		subscribers = append(subscribers, <-subscribed)
	}
	slow.SetFaults("drop=100%")
	time.AfterFunc(time.Second, func() { slow.SetFaults("off") })
	start := time.Now()
	for range messages {
		for _, deliver := range subscribers {
			deliver(strings.Repeat("x", 1000))
		}
	}
	r.want(time.Since(start) < forAttempt, "publishing takes %v", time.Since(start))
	r.waitUntil("all messages arrive", func() bool { return got.len() == 2*messages })
}

// Only a test that outlasts the server's timeout shows this bug.
func setsItsDeadlineOnce(r *trial) {
	const idleTimeout = 5 * time.Minute
	r.serve("server:80", func(c *lineConn) {
		c.SetDeadline(time.Now().Add(idleTimeout))
		c.eachLine(func(line string) {
			if c.send(line); !r.hasBug {
				c.SetDeadline(time.Now().Add(idleTimeout))
			}
		})
	})
	c := r.dial("client", "server:80")
	for range 3 {
		_, err := c.call(forOperation, "get")
		r.must(err)
		time.Sleep(3 * time.Minute)
	}
}
