package e2e

import (
	"strings"
	"testing"
)

// TestInterfaceGone checks that a server ends with an error if its interface is removed under
// load, on both APIs, and that nothing of the server is left on the interface.
func TestInterfaceGone(t *testing.T) {
	t.Parallel()
	for _, w := range wires {
		if w.isTap() { // the server makes the interface
			continue
		}
		for _, apiName := range apiNames {
			t.Run(w.String()+" "+apiName, func(t *testing.T) {
				t.Parallel()
				w.needs(t)
				s := w.serve(t, "--api", apiName)
				load := s.ns.Command("curl", "-sS", "-o", "/dev/null", "http://10.77.0.2/bytes/100000000000")
				if err := load.Start(); err != nil {
					t.Fatal(err)
				}
				if got := s.sh("curl -gsSf http://10.77.0.2/"); got != "Hello, world\n" {
					t.Errorf("GET /: %q", got)
				}
				s.own.Run("ip", "link", "set", "veth0", "netns", s.ns.Name())
				if !s.log.wait("is gone") {
					t.Fatalf("the server does not end:\n%s", s.log.String())
				}
				s.log.closed.Wait()
				log := s.log.String()
				optional := strings.Count(log, "waiting: ") + strings.Count(log, "without GSO") + strings.Count(log, "UDP GSO is off")
				if err := s.cmd.Wait(); err == nil || strings.Count(log, "\n")-optional != 2 { // ready, and why it ended
					t.Errorf("it ended with %v and:\n%s", err, log)
				}
				load.Process.Kill()
				load.Wait()
				s.ns.Run("ip", "link", "set", "veth0", "netns", s.own.Name())
			})
		}
	}
}
