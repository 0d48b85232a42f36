package level3

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/sim"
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
func drawAroundConnections(server, client *sim.Host, address string) {
	draw("before the first socket")
	ln := must(server.Net().Listen("tcp", address))
	defer ln.Close()
	draw("after listening")
	for _, count := range []int{1, 100, 1} {
		var conns []net.Conn
		for range count {
			dialed, accepted := must(client.Net().Dial("tcp", address)), must(ln.Accept())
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

	in, out := must(server.Net().ListenPacket("udp", address)), must(client.Net().Dial("udp", address))
	defer in.Close()
	defer out.Close()
	must(out.Write([]byte{1}))
	must(in.(net.Conn).Read(make([]byte, 1)))
	draw("after a datagram")
}

func drawAtLevel(t *testing.T, level int) {
	sim.Test(t, func(w *sim.World) {
		w.SetRealism(level)
		draw(fmt.Sprint("before the first host at level ", level))
		drawAroundConnections(w.Host("server"), w.Host("client"), "server:7")
	})
}

func TestRandomAtLevel0(t *testing.T) { drawAtLevel(t, 0) }
func TestRandomAtLevel3(t *testing.T) { drawAtLevel(t, 3) }
