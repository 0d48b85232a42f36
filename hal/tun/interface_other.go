//go:build !linux

package tun

import (
	"fmt"
	"runtime"

	"github.com/ringtail-net/ringtail/hal"
)

func openInterface(config) (hal.Device, error) { return nil, probe() }

func openDescriptor(_, _ int) (hal.Device, error) {
	return nil, fmt.Errorf("the format of a TUN on %s is not known: pass wireguard-go's tun.Device to tun.New: %w", runtime.GOOS, hal.ErrNotSupported)
}

func probe() error {
	return fmt.Errorf("the driver tun opens interfaces on Linux only, not on %s (a program can pass wireguard-go's tun.Device to tun.New): %w", runtime.GOOS, hal.ErrNotSupported)
}
