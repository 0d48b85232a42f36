package udpstats

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"
)

// overflowedSocket returns a UDP socket on the loopback address that has dropped datagrams.
func overflowedSocket(t *testing.T) int {
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	check(err)
	t.Cleanup(func() { unix.Close(fd) })
	check(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, 1))
	check(unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	self, err := unix.Getsockname(fd)
	check(err)
	for drops(fd) < 5 {
		check(unix.Sendto(fd, make([]byte, 1000), 0, self))
	}
	return fd
}

func TestOverflowIsLoggedOnce(t *testing.T) {
	for name, notice := range map[string]func(*Socket){
		"read":   func(s *Socket) { s.CountRead(readsPerCheck) },
		"counts": func(s *Socket) { s.table.Counts() },
		"remove": (*Socket).Remove,
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			table := Table{Log: slog.New(slog.NewTextHandler(&log, nil))}
			notice(table.Add(overflowedSocket(t), Entry{}))
			notice(table.Add(overflowedSocket(t), Entry{}))
			synctest.Wait()
			if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, fmt.Sprintf("%q count=", overflowWarning)) {
				t.Errorf("%s: the log is %q", name, got)
			}
		})
	}
}
