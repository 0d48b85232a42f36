//go:build !linux

package main

import (
	"context"

	"github.com/ringtail-net/ringtail/hal"
)

func (demoDevice) measureInNamespace(context.Context) (deviceResult, error) {
	return deviceResult{}, hal.ErrNotSupported
}

func runIfDemoChild() {}
