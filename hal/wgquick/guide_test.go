package wgquick

import (
	"encoding/base64"
	"os"
	"regexp"
	"strings"
	"testing"
)

// The guide runs servers with its file. Their peer learns the endpoint only from a keepalive.
func TestFileOfGuideSendsKeepalives(t *testing.T) {
	guide, err := os.ReadFile("../../docs/guides/wireguard.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(guide), "```ini")
	text, _, _ = strings.Cut(text, "```")
	text = regexp.MustCompile(`<.*>`).ReplaceAllStringFunc(text, func(placeholder string) string {
		var k key
		copy(k[:], placeholder)
		return base64.StdEncoding.EncodeToString(k[:])
	})
	f, err := parseFile(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	if f.peers[0].keepalive == 0 {
		t.Error("the file has no PersistentKeepalive")
	}
}
