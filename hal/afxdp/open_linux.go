package afxdp

import (
	"errors"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

func open(c Config) (hal.Device, error) {
	var dev hal.Device
	err := netif.InNetNS(c.NetNS, func() (err error) {
		dev, err = openHere(c)
		return err
	})
	if err != nil {
		return nil, err
	}
	return dev, nil
}

// openHere opens a device in the namespace of the calling thread. It finds and checks the
// interface, attaches the filter, and then opens the queues that receive our frames.
func openHere(c Config) (hal.Device, error) {
	by, _ := c.filter() // macFinding reports the error
	if err := by.checkKernelVersion(); err != nil {
		return nil, err
	}
	i, err := findInterface(c.Name)
	if err != nil {
		return nil, err
	}
	var route finding
	if !c.Force { // the search reads every route of the machine
		route = i.routeFinding(false)
	}
	for _, f := range i.findings(c, route) {
		if f.err != nil {
			i.nl.Close()
			return nil, f.err
		}
	}
	p, err := attach(i, c)
	if err != nil {
		i.nl.Close()
		return nil, err
	}
	dev, err := newDevice(c, i, p)
	if err != nil {
		err = errors.Join(err, p.close())
		i.nl.Close()
		return nil, err
	}
	return dev, nil
}
