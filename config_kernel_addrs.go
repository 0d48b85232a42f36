package ringtail

import (
	"errors"
	"fmt"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/contract/cores"
	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
	"github.com/ringtail-net/ringtail/stack"
)

const kernelAddrsSetting = "sharing the kernel's addresses (Config.KernelAddrs, --addr kernel)"

// normalizeKernelAddrs makes KernelAddrs and the device's key agree, because either one selects the
// mode. It also sets the mode's default for Cores.
func (c *Config) normalizeKernelAddrs() {
	spec, _ := hal.ParseSpec(c.HAL) // validate reports an error
	_, isShared := sharedaddr.Of(c.Device)
	hasKey := driverHasKey(spec, sharedaddr.Key)
	switch {
	case isShared, hasKey && spec.Text(sharedaddr.Key, "") != "":
		c.KernelAddrs = true
	case c.KernelAddrs && hasKey:
		c.HAL = withKey(c.HAL, sharedaddr.Key, sharedaddr.Value)
	}
	if c.KernelAddrs && c.transport() == nil {
		c.Cores = cores.OrDefault(c.Cores)
	}
}

// validateKernelAddrs returns an error for the settings that KernelAddrs excludes.
func (c *Config) validateKernelAddrs() error {
	spec, _ := hal.ParseSpec(c.HAL) // validateSpec has checked it
	_, isShared := sharedaddr.Of(c.Device)
	switch {
	case c.Device != nil && !isShared:
		return errors.New(kernelAddrsSetting + " needs a device that was opened with the key addr=kernel, as in packet:eth0?addr=kernel")
	case c.Device == nil && !driverHasKey(spec, sharedaddr.Key):
		return errors.New(kernelAddrsSetting + " needs the driver packet or afxdp, as in --hal packet:eth0")
	case c.TCP == stack.TCPGVisor:
		return errors.New(kernelAddrsSetting + " needs Ringtail's TCP: remove --tcp gvisor")
	case c.hasAddr() || len(c.Gateways) > 0:
		return errors.New(kernelAddrsSetting + " also takes the kernel's routes: remove the other addresses and --gateway")
	case spec.Text("netns", "") != "":
		return errors.New(kernelAddrsSetting + " needs an interface in the process's own network namespace: remove the key netns")
	}
	return nil
}

// openHALOrSubstitute is openHAL, unless the spec's device would bypass the machine's firewall
// without the operator's consent. Then it changes c.HAL to a spec whose device doesn't.
func (c *Config) openHALOrSubstitute() (hal.Device, error) {
	spec, _ := hal.ParseSpec(c.HAL) // validateSpec has checked it
	substitute, ok := sharedaddr.Substitute(spec)
	if !ok {
		return c.openHAL()
	}
	c.HAL = substitute
	dev, err := c.openHAL()
	if err != nil {
		return nil, fmt.Errorf("%w (%s)", err, sharedaddr.Substitution)
	}
	c.warn(sharedaddr.Substitution)
	return dev, nil
}

// checkKernelList rejects --kernel on a host that has no sockets of the kernel. Such a host would
// serve the listed ports itself, outside the firewall on which the operator relies.
func (c *Config) checkKernelList() error {
	list := c.onKernel.String()
	if list == "" || c.KernelAddrs {
		return nil
	}
	return fmt.Errorf("--%skernel (%s) needs --%[1]saddr kernel, or else the host would serve %[3]s too: "+
		"remove the setting, and open those sockets with package net", c.flags.prefix, EnvName(c.flags.prefix+"kernel"), list)
}
