package existing

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
	"time"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func draw(when string) { fmt.Println("result:", rand.Uint64(), when) }

// drawAroundConnections prints numbers of math/rand/v2. The stack draws from the same source, so the numbers
// change if the stack draws more, less or earlier.
func drawAroundConnections(address string) {
	draw("before the first socket")
	ln := must(net.Listen("tcp", address))
	defer ln.Close()
	draw("after listening")
	for _, count := range []int{1, 100, 1} {
		var conns []net.Conn
		for range count {
			dialed, accepted := must(net.Dial("tcp", address)), must(ln.Accept())
			must(dialed.Write([]byte{1}))
			must(accepted.Read(make([]byte, 1)))
			conns = append(conns, dialed, accepted)
		}
		draw(fmt.Sprint("with open connections: ", count))
		for _, c := range conns {
			c.Close()
		}
		time.Sleep(150 * time.Second)
		draw("after TIME-WAIT")
	}

	in, out := must(net.ListenPacket("udp", address)), must(net.Dial("udp", address))
	defer in.Close()
	defer out.Close()
	must(out.Write([]byte{1}))
	must(in.(net.Conn).Read(make([]byte, 1)))
	draw("after a datagram")
}

func TestRandom(t *testing.T) { drawAroundConnections("127.0.0.1:7") }
