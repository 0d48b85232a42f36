package main

import (
	"errors"
	"sync"

	"github.com/ringtail-net/ringtail/server"
)

var errBacklog = errors.New("the client's backlog is full")

// A room holds the messages that have not been written to each client yet. All cores share it.
type room struct {
	mu       sync.Mutex
	backlogs map[*server.Conn][][]byte
}

func newRoom() *room {
	return &room{backlogs: make(map[*server.Conn][][]byte)}
}

func (r *room) join(c *server.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.backlogs[c] = nil
}

func (r *room) leave(c *server.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.backlogs, c)
}

// broadcast queues message for every client. The backlogs share it, so it must not change.
func (r *room) broadcast(message []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for c, backlog := range r.backlogs {
		if len(backlog) == maxBacklog {
			c.Abort(errBacklog) // a close frame would wait for the client to read
			delete(r.backlogs, c)
			continue
		}
		r.backlogs[c] = append(backlog, message)
		c.Wake()
	}
}

// takeBacklog removes the messages that are queued for c, and returns them.
func (r *room) takeBacklog(c *server.Conn) [][]byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	backlog, isMember := r.backlogs[c]
	if isMember {
		r.backlogs[c] = nil
	}
	return backlog
}
