package host_test

import (
	"errors"
	"flag"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail"
)

func TestKernelAddrsRefuses(t *testing.T) {
	for _, test := range []struct{ args, want string }{
		{"--addr kernel", "needs the driver packet or afxdp"},
		{"--addr kernel --hal loopback:lan", "needs the driver packet or afxdp"},
		{"--addr kernel --hal packet:rt0 --tcp gvisor", "remove --tcp gvisor"},
		{"--addr kernel,dhcp --hal packet:rt0", "remove the other addresses"},
		{"--addr 10.0.0.1/24 --hal packet:rt0?addr=kernel", "remove the other addresses"},
		{"--addr kernel --hal packet:rt0 --gateway 10.0.0.1", "--gateway"},
		{"--addr kernel --hal packet:rt0?netns=other", "remove the key netns"},
		{"--addr kernel --hal afxdp:rt0?netns=other", "remove the key netns"},
		{"--addr kernel --hal afxdp:missing0", "opens packet: instead of afxdp:"},
	} {
		var c ringtail.Config
		fs := flag.NewFlagSet("", flag.ContinueOnError)
		c.RegisterAllFlags("", fs)
		if err := fs.Parse(strings.Fields(test.args)); err != nil {
			t.Fatal(err)
		}
		_, err := ringtail.Open(c)
		if !errors.Is(err, ringtail.ErrConfig) || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got %v, want an error with %q", test.args, err, test.want)
		}
	}
}
