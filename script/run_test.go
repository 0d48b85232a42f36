package script

import (
	"errors"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// udpPair opens a socket that can send at once.
const udpPair = "+0 socket(..., SOCK_DGRAM, IPPROTO_UDP) = 3\n+0 bind(3, ..., ...) = 0\n"

// The error of a run has the line and the column.
func TestRunErrors(t *testing.T) {
	for _, c := range []struct {
		name, text string
		line, col  int
		want       string
	}{
		{"too late", "+.5 sendto(3, ..., 1) = 1\n.4 UDP > len 1", 4, 1, "time goes backwards: it is 0.500 already"},
		{"too early", "+0 sendto(3, ..., 1) = 1\n+.5 UDP > len 1", 4, 1, "the host has sent this at 0.000, expected at 0.500"},
		{"outside of a range", "+0 sendto(3, ..., 1) = 1\n+.5~+.75 UDP > len 1", 4, 1, "expected at 0.500 to 0.750"},
		{"never", "+0 UDP > len 1", 3, 4, "the host has sent nothing until"},
		{"back in time", "1 sendto(3, ..., 1) = 1\n* UDP > len 1\n.5 close(3) = 0", 5, 1, "time goes backwards: it is 1.000 already"},
		{"returns early", "+0...+1 read(3, ..., 9) = 2\n+.5 UDP < len 2", 3, 6, "read has returned at 0.500, expected at 1.000"},
		{"returns late", "+0...+.5 read(3, ..., 9) = 2\n+.75 UDP < len 2", 3, 6, "read has returned at 0.750, expected at 0.500"},
		{"ends after its time", "1...+.5 read(3, ..., 9) = 2\n2 UDP < len 2", 3, 5, "read has returned at 2.000, expected at 1.500"},
		{"never returns", "+0...+.5 read(3, ..., 9) = 2", 3, 6, "read does not return until 0.500"},
		{"returns something else", "+0...+.5 read(3, ..., 9) = 3\n+.5 UDP < len 2", 3, 28, "read: the result differs: expected 3, seen 2"},
		{"would block", "+0 read(3, ..., 9) = 2", 3, 4, "read does not return"},
		{"is not over", "+0 read(3, ..., 9) = 2\n+0 wait(3, ...) = 0", 4, 4, "read of line 3 is not over"},
		{"wait returns something else", "+0 read(3, ..., 9) = 2\n+0 UDP < len 2\n+0 wait(3, ...) = 3", 5, 19, "expected 3, seen 2"},
		{"wait returns at another time", "+0 read(3, ..., 9) = 2\n+0 UDP < len 2\n+0...1 wait(3, ...) = 0\n+1 close(3) = 0", 5, 6, "wait has returned at 0.000, expected at 1.000"},
		{"an error", "+0 bind(3, ..., ...) = 0", 3, 24, "expected 0, seen EINVAL"},
		{"no error", "+0 close(3) = EBADF", 3, 15, "close: the result differs: expected EBADF, seen 0"},
		{"a bad descriptor", "+0 listen(99, 1) = 0", 3, 20, "expected 0, seen EBADF"},
		{"other bytes", "+0 UDP < len 2 \"ab\"\n+0 read(3, \"ax\", 9) = 2", 4, 12, `read: the bytes differ: expected "ax", seen "ab"`},
		{"another sender", "+0 UDP < len 2\n+0 recvfrom(3, ..., 9, 0, :5) = 2", 4, 27, "the datagram is from 192.0.2.2:23456, expected 192.0.2.2:5"},
		{"another option", "+0 getsockopt(3, SOL_SOCKET, SO_BROADCAST, 1) = 0", 3, 49, "the value differs: expected 1, seen 0"},
		{"no option", "+0 setsockopt(3, IPPROTO_TCP, TCP_NODELAY, 1) = 0", 3, 49, "ENOPROTOOPT"},
		{"another name", "+0 getsockname(3, :5) = 0", 3, 25, "the address differs: expected 192.0.2.1:5, seen 192.0.2.1:12345"},
		{"cancel of nothing", "+0 cancel(3) = 0", 3, 16, "EINVAL"},
		{"too long", "+0 UDP < len 2000", 3, 4, "the packet has 2028 bytes, and the MTU is 1500"},
		{"an error about nothing", "+0 ICMP < unreachable port", 3, 4, "the host has sent nothing that the message could be about"},
		{"a checksum that is not there", "+0 IP < proto 6 len 0 badsum\n+0 UDP > len 1", 4, 4, "the host has sent nothing until"},
		{"an error about no flow", "+0 socket(..., SOCK_STREAM, IPPROTO_TCP) = 4\n+0...+1 connect(4, 192.0.2.9:99) = EHOSTUNREACH\n+0 ICMP < unreachable host [seq 5]",
			5, 4, "the host has sent nothing that the message could be about"},
		{"another address", "+0 sendto(3, ..., 1) = 1\n+0 UDP > len 1 from 192.0.2.7:5", 4, 4, "where it is from differs: expected 192.0.2.7:5, seen 192.0.2.1:12345"},
		{"more options", "+0 TCP < S seq 0(0)\n+0 TCP > R. seq 0(0) <mss 5>", 4, 23, "the option mss 5 is missing"},
	} {
		s, err := Parse("x.pkt", []byte(udpPair+c.text+"\n"))
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		_, err = s.Run(Options{})
		var e *Error
		if !errors.As(err, &e) || e.Line != c.line || e.Col != c.col || !strings.Contains(e.Msg, c.want) {
			t.Errorf("%s:\n got %v\nwant x.pkt:%d:%d: %s", c.name, err, c.line, c.col, c.want)
		}
	}
}

// If the script does not finish a handshake, the error of the accept that waits for it shows the
// packet without a line.
func TestCallWithoutItsPacket(t *testing.T) {
	s, err := Parse("x.pkt", []byte(`+0 socket(..., SOCK_STREAM, IPPROTO_TCP) = 3
+0 bind(3, ..., ...) = 0
+0 listen(3, 1) = 0
+0...+.5 accept(3, ..., ...) = 4
+0 TCP < S seq 0(0)
`))
	if err != nil {
		t.Fatal(err)
	}
	_, err = s.Run(Options{})
	var e *Error
	if !errors.As(err, &e) || e.Line != 4 || !strings.HasPrefix(e.Seen, "0.000 TCP > S. seq 0(0) ack 1") {
		t.Error(detail(err))
	}
}

// A packet may come as much earlier or later as the script allows.
func TestTolerance(t *testing.T) {
	for _, c := range []struct {
		set  string
		at   string
		want string
	}{
		{"0", "+.000001", "expected at 0.000001"},
		{"0", "+0", ""},
		{".2", "+.1", ""},
		{".2", "+.25", "expected at 0.250"},
		{"any", "+5", ""},
	} {
		s, err := Parse("x.pkt", []byte("set tolerance "+c.set+"\n"+udpPair+"+0 sendto(3, ..., 1) = 1\n"+c.at+" UDP > len 1\n"))
		if err != nil {
			t.Fatal(err)
		}
		_, err = s.Run(Options{})
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("tolerance %s, %s: %v, want %q", c.set, c.at, err, c.want)
		}
	}
}

// Settings apply to the host and to the wire.
func TestSettings(t *testing.T) {
	var text strings.Builder
	s, err := Parse("x.pkt", []byte(`set local 198.51.100.1/25
set remote 198.51.100.2
set local_port 80
set remote_port 5000
set local_mac 02:00:00:00:00:aa
set remote_mac 02:00:00:00:00:bb
set mtu 1400
set mss 1000
set sndbuf 65536
set rcvbuf 65536
set rack on
set acked on
set seed 9
set isn 77
set neighbors off
+0 socket(..., SOCK_STREAM, IPPROTO_TCP) = 3
+0 setsockopt(3, SOL_SOCKET, RINGTAIL_PUSHACKED, 1) = 0
+0 getsockopt(3, SOL_SOCKET, SO_SNDBUF, 65536) = 0
+0 bind(3, 198.51.100.1:80) = 0
+0 listen(3, 1) = 0
+0 TCP < S seq 0(0) <mss 1300, sackOK>
+0 ARP > request 198.51.100.2
+0 ARP < reply 198.51.100.2
+0 TCP > S. seq 0(0) ack 1 win 19968 <mss 1000, sackOK>
+.1 TCP < . seq 1(0) ack 1
+0 accept(3, ..., ...) = 4
+0 getpeername(4, 198.51.100.2:5000) = 0
+0 ARP < request 198.51.100.1
+0 ARP > reply 198.51.100.1 02:00:00:00:00:aa
// With RINGTAIL_PUSHACKED a write is over when it is acknowledged.
+0...+.1 write(4, ..., 1) = 1
+0 TCP > P. seq 1(1) ack 1 from 198.51.100.1:80
+.1 TCP < . seq 1(0) ack 2
`))
	if err != nil {
		t.Fatal(detail(err))
	}
	if _, err := s.Run(Options{Trace: &text}); err != nil {
		t.Fatal(detail(err), text.String())
	}
}

// If the host cannot be made, the error has no line.
func TestNoHost(t *testing.T) {
	s, err := Parse("x.pkt", []byte("set mtu 100\n+0 ICMP6 < echo request id 1 seq 1 len 0\n"))
	if err != nil {
		t.Fatal(err)
	}
	var e *Error
	if _, err := s.Run(Options{}); err == nil || errors.As(err, &e) || !strings.HasPrefix(err.Error(), "x.pkt: ") {
		t.Errorf("%v", err)
	}
}

// All scripts pass with other seeds, because they give no values that are random on the wire.
func TestSeeds(t *testing.T) {
	testenv.FullOnly(t, "every script with other seeds")
	eachScript(t, func(name string, src []byte) {
		if hasChanged(name) {
			return
		}
		for seed := uint64(2); seed < 4; seed++ {
			s, err := Parse(name, src)
			if err != nil {
				t.Fatal(err)
			}
			s.settings.seed = seed
			if _, err := s.Run(Options{}); err != nil {
				t.Errorf("seed %d: %s", seed, detail(err))
			}
		}
	})
}

// A script runs on the TCPs that it names. They differ in their default congestion control.
func TestChoiceOfTCP(t *testing.T) {
	for _, c := range []struct{ set, force, congestion, want string }{
		{"", "", "reno", ""},
		{"", "ringtail", "cubic", ""},
		{"set tcp ringtail", "", "cubic", ""},
		{"set tcp ringtail", "gvisor", "reno", ""},
		{"set tcp ringtail\nset congestion bbr", "", "bbr", ""},
		{"set tcp ringtail gvisor\nset congestion cubic", "", "cubic", ""},
		{"set tcp ringtail gvisor", "", "cubic", "seen reno (tcp gvisor)"},
		{"set tcp ringtail gvisor", "", "reno", "seen cubic (tcp ringtail)"},
	} {
		s, err := Parse("x.pkt", []byte(c.set+"\n+0 socket(..., SOCK_STREAM, IPPROTO_TCP) = 3\n"+
			`+0 getsockopt(3, IPPROTO_TCP, TCP_CONGESTION, "`+c.congestion+`") = 0`))
		if err != nil {
			t.Fatal(err)
		}
		if _, err = s.Run(Options{TCP: c.force}); (err == nil) != (c.want == "") || err != nil && !strings.HasSuffix(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
