package main

import (
	"fmt"
	"io"
	"sync"
	"time"
)

const logInterval = 10 * time.Second

// A logger keeps an outage, which can fail every connection, from flooding the log. It is safe for
// concurrent use.
type logger struct {
	mu       sync.Mutex
	out      io.Writer
	logged   map[string]time.Time
	failures map[string]int
}

func newLogger(out io.Writer) *logger {
	return &logger{out: out, logged: map[string]time.Time{}, failures: map[string]int{}}
}

// failure counts an error, and logs it unless its subject has had a line within logInterval.
func (l *logger) failure(subject string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failures[subject]++
	if time.Since(l.logged[subject]) >= logInterval {
		l.logged[subject] = time.Now()
		fmt.Fprintf(l.out, "%s: %v (%d so far)\n", subject, err, l.failures[subject])
	}
}
