package netconf

import (
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
)

func TestClientIDs(t *testing.T) {
	da, db, err := loopback.Pair(loopback.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer da.Close()
	defer db.Close()
	id := func(host, name string, dev hal.Device) string {
		cfg := Config{Name: host, Interfaces: []Interface{{Name: name, Device: dev}}}
		return string(clientID(identifierSecret(cfg), name))
	}
	first := id("a", "eth0", da)
	if first != id("a", "eth0", da) {
		t.Error("a client has two identifiers")
	}
	mac := da.Info().MAC
	if len(first) != 23 || first[0] != 255 || strings.Contains(first, string(mac[:])) {
		t.Errorf("identifier % x", first)
	}
	for what, other := range map[string]string{
		"host": id("b", "eth0", da), "interface": id("a", "eth1", da), "link address": id("a", "eth0", db),
	} {
		if other == first {
			t.Errorf("another %s has the same identifier", what)
		}
	}
}
