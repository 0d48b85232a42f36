package main

import (
	"encoding/hex"
	"io"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/hal/wrap/pcapng"
)

// Ethernet frames with the payload "GET\r\n\x1b[H".
const (
	macs       = "000000000000 000000000000 "
	getPayload = " 4745540d 0a1b5b48"
	tcp4Frame  = macs + "0800 45100030 00000000 40060000 0a000001 0a000002 00500051 00000001 00000002 50180200 00000000" + getPayload
	udp6Frame  = macs + "86dd 6b800000 00101121 fd000000000000000000000000000001 fd000000000000000000000000000001 00500050 00100000" + getPayload
)

func fromHex(text string) []byte {
	data, _ := hex.DecodeString(strings.ReplaceAll(text, " ", ""))
	return data
}

func TestPacketFormats(t *testing.T) {
	for _, c := range []struct {
		format      packetFormat
		frame, want string // the end of the output
	}{
		{packetFormat{}, udp6Frame, ` UDP [fd00::1]:80 > [fd00::1]:80 len 8 "GET"` + "\n"},
		{packetFormat{details: true}, udp6Frame, `"GET" ttl 33 tos 184 ip_len 56` + "\n"},
		{packetFormat{details: true}, tcp4Frame, ` TCP 10.0.0.1:80 > 10.0.0.2:81 PA seq 1 ack 2 len 8 "GET" ttl 64 tos 16 ip_len 48 win 512` + "\n"},
		{packetFormat{details: true, json: true}, tcp4Frame, `"tos":16,"ttl":64,"win":512}` + "\n"},
		{packetFormat{ascii: true}, tcp4Frame, ".P.Q........P.......GET\n.[H\n"},
		{packetFormat{hex: true}, udp6Frame, "\t0x0020:  0000 0000 0000 0001 0050 0050 0010 0000  .........P.P....\n" +
			"\t0x0030:  4745 540d 0a1b 5b48                      GET...[H\n"},
	} {
		var out strings.Builder
		if err := c.format.print(&out, pcapng.Packet{Data: fromHex(c.frame)}); err != nil || !strings.HasSuffix(out.String(), c.want) {
			t.Errorf("%+v: %v\n%s, want the end\n%s", c.format, err, &out, c.want)
		}
	}
}

func FuzzPacketFormats(f *testing.F) {
	for _, frame := range [][]byte{fromHex(tcp4Frame), fromHex(udp6Frame)} {
		for n := range len(frame) + 1 {
			f.Add(frame[:n])
		}
	}
	f.Fuzz(func(t *testing.T, frame []byte) {
		for _, format := range []packetFormat{{details: true, hex: true}, {ascii: true}, {details: true, json: true}} {
			if err := format.print(io.Discard, pcapng.Packet{Data: frame}); err != nil {
				t.Error(err)
			}
		}
	})
}
