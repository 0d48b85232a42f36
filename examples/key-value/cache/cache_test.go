package cache

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// exchange feeds input to a session, and returns all responses.
func exchange(s *Session, input string) (responses string, next Next) {
	s.Feed([]byte(input))
	for next = Continue; next == Continue; {
		var part []byte
		part, next = s.Execute()
		responses += string(part)
	}
	return responses, next
}

// array encodes a request as Redis clients do.
func array(words ...string) string {
	request := fmt.Sprintf("*%d\r\n", len(words))
	for _, word := range words {
		request += fmt.Sprintf("$%d\r\n%s\r\n", len(word), word)
	}
	return request
}

func TestRequests(t *testing.T) {
	const badOptions = "-ERR the options of SET are EX seconds and PX milliseconds, from 1 to 2147483647\r\n"
	refusal := func(err error) string { return "-ERR " + err.Error() + "\r\n" }
	for _, test := range []struct {
		input, want string
		next        Next
	}{
		{"\n \r\n*0\r\nPING", "", Receive},
		{"ping\r\nPing a\nECHO b\n", "+PONG\r\n$1\r\na\r\n$1\r\nb\r\n", Receive},
		{"SET k 1\nSET k 22\nGET k\nGET l\n", "+OK\r\n+OK\r\n$2\r\n22\r\n$-1\r\n", Receive},
		{array("SET", "", "a\r\n\x00") + array("GET", ""), "+OK\r\n$4\r\na\r\n\x00\r\n", Receive},
		{"SET a 1\nSET b 2\nDEL a b c\nGET a\n", "+OK\r\n+OK\r\n:2\r\n$-1\r\n", Receive},
		{"SET k v EX 0\nSET k v EX 9999999999999\nSET k v NX\n", badOptions + badOptions + badOptions, Receive},
		{array("SET", "k", strings.Repeat("v", 1000)), "-ERR the value is larger than the cache\r\n", Receive},
		{array("A\r\n"), `-ERR unknown command "A\r\n", or wrong number of arguments` + "\r\n", Receive},
		{"QUIT\nPING\n", "+OK\r\n", Close},
		{"PING\n*1\r\n$1001\r\n", "+PONG\r\n" + refusal(errLength), Close},
		{"*1\r\n$-1\r\n", refusal(errLength), Close},
		{"*99999999999\r\n", refusal(errLength), Close},
		{"*1\r\n:1\r\n", refusal(errSyntax), Close},
		{"*1\r\n$1\r\nabc", refusal(errSyntax), Close},
		{strings.Repeat("x", maxLine), refusal(errLongLine), Close},
	} {
		got, next := exchange(NewStore(1000).NewSession(), test.input)
		if got != test.want || next != test.next {
			t.Errorf("%.50q: got %q and %d, want %q and %d", test.input, got, next, test.want, test.next)
		}
	}
}

func TestExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewStore(1000).NewSession()
		exchange(s, "SET a 1 PX 1000\nSET b 2 ex 2\nSET c 3 EX 1\nSET c 3\n")
		time.Sleep(time.Second)
		const want = "$-1\r\n$1\r\n2\r\n$1\r\n3\r\n:0\r\n"
		if got, _ := exchange(s, "GET a\nGET b\nGET c\nDEL a\n"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestFullStoreEvicts(t *testing.T) {
	store := NewStore(10_000)
	s := store.NewSession()
	for i := range 1000 {
		got, _ := exchange(s, fmt.Sprintf("SET %d v\nGET %[1]d\n", i))
		if got != "+OK\r\n$1\r\nv\r\n" || store.stored.Load() > store.limit {
			t.Fatalf("key %d: got %q, and the store holds %d bytes", i, got, store.stored.Load())
		}
	}
}

// Sessions that hold large buffers share one limit, which does not affect small requests.
func TestLargeBuffersShareALimit(t *testing.T) {
	const limit = 1 << 20
	store := NewStore(limit)
	request := array("SET", "k", strings.Repeat("v", limit*3/4))
	unfinished := store.NewSession()
	exchange(unfinished, request[:len(request)-1])
	if _, next := exchange(store.NewSession(), request[:len(request)-1]); next != Close {
		t.Error("a second unfinished request exceeds the limit")
	}
	if got, _ := exchange(store.NewSession(), "PING\n"); got != "+PONG\r\n" {
		t.Errorf("a small request gets %q", got)
	}
	unfinished.Release()
	if held := cap(unfinished.input); held > 0 {
		t.Errorf("a released session holds %d bytes", held)
	}
	s := store.NewSession()
	if got, _ := exchange(s, request+"GET k\nGET k\n"); len(got) < limit*3/2 {
		t.Errorf("after the release, large requests get %.100q", got)
	}
	if held := cap(s.input) + cap(s.output); held > smallBuffer || store.buffered.Load() != 0 {
		t.Errorf("an idle session holds %d bytes, and %d are charged", held, store.buffered.Load())
	}
}

// FuzzSession checks that the responses do not depend on how the input is split, and that the store
// counts its bytes correctly.
func FuzzSession(f *testing.F) {
	f.Add(array("SET", "k", "value", "EX", "9")+array("GET", "k")+"DEL k\nQUIT\n", uint8(0))
	f.Add("SET k v\n"+strings.Repeat("GET k\n", 5000), uint8(200))
	f.Fuzz(func(t *testing.T, input string, split uint8) {
		input = input[:min(len(input), enoughResponses)] // nothing is evicted
		synctest.Test(t, func(t *testing.T) {            // nothing expires
			want, _ := exchange(NewStore(1<<20).NewSession(), input)
			store := NewStore(1 << 20)
			s := store.NewSession()
			var got strings.Builder
			for next := Receive; input != "" && next == Receive; {
				n := min(int(split)+1, len(input))
				var part string
				part, next = exchange(s, input[:n])
				got.WriteString(part)
				input = input[n:]
			}
			if got.String() != want {
				t.Errorf("in pieces: %.200q, at once: %.200q", got.String(), want)
			}
			var held int64
			for i := range store.shards {
				for key, e := range store.shards[i].entries {
					held += entrySize(len(key), len(e.value))
				}
			}
			if counted := store.stored.Load(); held != counted {
				t.Errorf("the store holds %d bytes, and counts %d", held, counted)
			}
		})
	})
}
