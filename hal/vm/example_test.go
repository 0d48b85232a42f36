package vm_test

import (
	"fmt"
	"log"
	"net"

	"github.com/ringtail-net/ringtail/hal/vm"
)

// messages carries one frame in each message of a connection, such as a WebSocket or a UDP tunnel.
type messages struct {
	net.Conn
	buf [1 << 16]byte
}

func (m *messages) Read() ([][]byte, error) {
	n, err := m.Conn.Read(m.buf[:])
	if err != nil {
		return nil, err
	}
	return [][]byte{m.buf[:n]}, nil
}

func (m *messages) Write(frames [][]byte) error {
	for _, frame := range frames {
		if _, err := m.Conn.Write(frame); err != nil {
			return err
		}
	}
	return nil
}

func ExampleNew() {
	conn, _ := net.Pipe()
	dev, err := vm.New(&messages{Conn: conn}, vm.Config{Name: "tunnel", MTU: 1400})
	if err != nil {
		log.Fatal(err)
	}
	defer dev.Close() // or give it to a host: ringtail.Config{Device: dev}
	fmt.Println(dev.Info().Name, dev.Info().MTU)
	// Output: tunnel 1400
}
