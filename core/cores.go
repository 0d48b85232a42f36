package core

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/stack"
)

// AutoCores, as the value of Config.Cores, selects as many cores as GOMAXPROCS and the device's
// queues allow.
const AutoCores = -1

// wantedCores returns Cores, or its upper bound for AutoCores.
func (c *Config) wantedCores() int {
	if c.Cores == AutoCores {
		return min(runtime.GOMAXPROCS(0), stack.MaxCores)
	}
	return c.Cores
}

// coresFor returns the cores of a host on an open device, or on none.
func (c *Config) coresFor(dev hal.Device) int {
	switch {
	case c.Cores != AutoCores:
		return c.Cores
	case dev == nil:
		return 1
	}
	return min(c.wantedCores(), dev.Info().Queues)
}

// openHAL opens the device of the spec. Unless that names the number of queues, it asks for one for each core, and then
// for fewer. AF_XDP takes all queues of the card anyway. A TAP steers datagrams to the first core, which has their sockets.
func (c *Config) openHAL() (hal.Device, error) {
	spec, _ := hal.ParseSpec(c.HAL) // validate has checked it
	hasKey := spec.Driver != "afxdp" && driverHasKey(spec, "queues")
	text, separator := c.HAL, "?"
	if strings.Contains(text, "?") {
		separator = "&"
	}
	severalQueues := c.wantedCores() > 1 || spec.Int("queues", 1) > 1 || len(spec.Texts("fd")) > 1
	if spec.Driver == "tap" && severalQueues && spec.Text("steer", "") == "" {
		text, separator = text+separator+"steer", "&"
	}
	for n := c.wantedCores(); n > 1 && hasKey && spec.Text("queues", "") == ""; n-- {
		if dev, err := hal.Open(fmt.Sprint(text, separator, "queues=", n)); err == nil {
			return dev, nil
		}
	}
	return hal.Open(text)
}

// coresFlag is --cores.
type coresFlag int

func (f *coresFlag) String() string {
	if *f == AutoCores {
		return "auto"
	}
	return strconv.Itoa(int(*f))
}

func (f *coresFlag) Set(text string) error {
	n, err := strconv.Atoi(text)
	if strings.EqualFold(text, "auto") {
		n = AutoCores
	} else if err != nil || n < 1 || n > stack.MaxCores {
		return fmt.Errorf("must be auto, or a number from 1 to %d", stack.MaxCores)
	}
	*f = coresFlag(n)
	return nil
}
