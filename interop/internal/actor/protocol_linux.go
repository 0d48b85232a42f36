package actor

import (
	"encoding/json"
	"io"
	"sync"
)

// Requests and responses are values of JSON. A response repeats the ID of its request.
type (
	request struct {
		ID int
		Call
	}
	response struct {
		ID int
		Result
	}
)

// Serve executes the calls of a Client, each in a goroutine of its own. It returns the error that ends
// the requests, which is io.EOF if the client has closed them.
func Serve(requests io.Reader, responses io.Writer) error {
	var (
		decoder = json.NewDecoder(requests)
		encoder = json.NewEncoder(responses)
		writing sync.Mutex
	)
	sequences := map[int]*sequence{}
	for {
		var r request
		if err := decoder.Decode(&r); err != nil {
			return err
		}
		s := sequences[r.Sequence]
		if s == nil {
			s = newSequence()
			sequences[r.Sequence] = s
		}
		if r.Method == End {
			delete(sequences, r.Sequence)
		}
		go func() {
			result := s.execute(r.Call)
			writing.Lock()
			defer writing.Unlock()
			_ = encoder.Encode(response{r.ID, result}) // if the client is gone, the requests end too
		}()
	}
}

// A Client sends calls to an actor. It is safe for concurrent use.
type Client struct {
	writing sync.Mutex
	encoder *json.Encoder

	mu      sync.Mutex
	lastID  int
	pending map[int]chan<- Result // nil when the actor has exited
}

// NewClient returns the client of an actor. Its goroutine runs until the responses end.
func NewClient(requests io.Writer, responses io.Reader) *Client {
	c := &Client{encoder: json.NewEncoder(requests), pending: map[int]chan<- Result{}}
	go c.receive(json.NewDecoder(responses))
	return c
}

// exited is the result of all calls once the actor has exited.
var exited = Result{Class: "the actor has exited"}

// Start sends a call, and returns the channel for its result.
func (c *Client) Start(call Call) <-chan Result {
	result := make(chan Result, 1)
	id := c.register(result)
	c.writing.Lock()
	defer c.writing.Unlock()
	_ = c.encoder.Encode(request{id, call}) // if the actor is gone, the responses end too
	return result
}

// register returns the ID of a new request.
func (c *Client) register(result chan<- Result) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastID++
	if c.pending == nil {
		result <- exited
	} else {
		c.pending[c.lastID] = result
	}
	return c.lastID
}

func (c *Client) receive(decoder *json.Decoder) {
	defer c.failPending()
	for {
		var r response
		if decoder.Decode(&r) != nil {
			return
		}
		c.mu.Lock()
		c.pending[r.ID] <- r.Result
		delete(c.pending, r.ID)
		c.mu.Unlock()
	}
}

func (c *Client) failPending() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, result := range c.pending {
		result <- exited
	}
	c.pending = nil
}
