//go:build !windows

package npcap

import (
	"errors"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
)

func TestRefusedOnOtherSystems(t *testing.T) {
	_, err := hal.Open("npcap:Ethernet 2?mac=02:00:00:00:00:07")
	if !errors.Is(err, hal.ErrNotSupported) || !strings.Contains(err.Error(), "only Windows has Npcap") {
		t.Error(err)
	}
}
