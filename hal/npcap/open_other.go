//go:build !windows

package npcap

import (
	"fmt"

	"github.com/ringtail-net/ringtail/hal"
)

func open(hal.Spec) (hal.Device, error) { return nil, probe() }

func probe() error {
	return fmt.Errorf("only Windows has Npcap (on Linux use packet:): %w", hal.ErrNotSupported)
}

func inspect(hal.Spec) ([]hal.Fact, error) { return nil, probe() }

func targets() []hal.Fact { return nil }
