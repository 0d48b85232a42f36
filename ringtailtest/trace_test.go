package ringtailtest

import (
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal/wrap"
)

func TestIsText(t *testing.T) {
	for data, want := range map[string]bool{
		"": true, "a b\t\r\n": true, "grüße": true, "gr\xc3": true, "\xbcße": true,
		"\x00": false, "a\x1b": false, "\xc3": false, "\xbc": false, "a\xffb": false, "\x80\x80\x80\x80a": false,
	} {
		if got := isText(data); got != want {
			t.Errorf("isText(%q) is %v", data, got)
		}
	}
}

// A host's own faults can flip a bit before the link sees the frame.
func FuzzTrace(f *testing.F) {
	const segment = "\x02\x00\x00\x00\x00\x01\x02\x00\x00\x00\x00\x02\x08\x00" +
		"\x45\x00\x00\x2a\x00\x00\x00\x00\x40\x06\x00\x00\x0a\x00\x00\x02\x0a\x00\x00\x01" +
		"\x00\x09\x00\x07\x00\x00\x00\x01\x00\x00\x00\x01\x50\x18\x00\x00\x00\x00\x00\x00ab"
	f.Add([]byte(segment), []byte(segment[:17]+"\x29"+segment[18:]))
	f.Add([]byte(segment), []byte(segment[:17]+"\xff"+segment[18:]))
	f.Fuzz(func(t *testing.T, sent, onLink []byte) {
		trace := newTrace(t.Failed)
		trace.watchHost(sent, wrap.Tx, time.Now(), wrap.Fate{})
		trace.watchLink(onLink, wrap.Tx, time.Now(), wrap.Fate{})
		trace.watchHost(onLink, wrap.Rx, time.Now(), wrap.Fate{})
		trace.text([]string{"server"})
	})
}
