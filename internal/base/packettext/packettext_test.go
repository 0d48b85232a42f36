package packettext

import (
	"encoding/hex"
	"strings"
	"testing"
)

// The lines are those of stored decision lists. TestTrace in hal/wrap checks the fields.
func TestLinesStayAsStored(t *testing.T) {
	const zeros, ends = "00000000000000000000000000", "0a000001 0a000002 "
	for want, frame := range map[string]string{
		`TCP 10.0.0.1:80 > 10.0.0.2:81 PA seq 1 ack 2 len 4 "GET"`: "0800 4500002c 00000000 40060000" + ends + "00500051 00000001 00000002 50180000 00000000 4745540a",
		"UDP fd00::1:80 > fd00::2:81 len 2":                        "86dd 60000000 000a1140 fd00" + zeros + "01 fd00" + zeros + "02 00500051 000a0000 6100",
		"protocol 1 10.0.0.1 > 10.0.0.2":                           "0800 4500001c 00000000 40010000" + ends + "08000000 00000000",
		"fragment 10.0.0.1 > 10.0.0.2":                             "0800 45000014 00002000 40110000" + ends,
		"ARP reply":                                                "0806 00010800 06040002 020000000001 0a000001 020000000002 0a000002",
		"type 88cc":                                                "88cc",
	} {
		data, err := hex.DecodeString(strings.ReplaceAll(frame, " ", ""))
		if got, _ := Describe(append(make([]byte, 12), data...)); got != want || err != nil {
			t.Errorf("got %s (%v), want %s", got, err, want)
		}
	}
}
