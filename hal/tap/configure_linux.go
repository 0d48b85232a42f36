package tap

import "github.com/ringtail-net/ringtail/hal/internal/netif"

// configure gives the kernel's end its addresses. It brings up an interface that Open
// has created, or that gets addresses. Close undoes these changes if the interface
// existed before.
func (o *opening) configure() error {
	o.format.MTU = o.link.MTU
	for _, p := range o.Hosts {
		if err := o.change(netif.AddHost(o.nl, o.link, p)); err != nil {
			return err
		}
	}
	if o.created || len(o.Hosts) > 0 {
		return o.change(netif.BringUp(o.nl, o.link))
	}
	return nil
}

// change records how to undo a change of an interface that existed before.
func (o *opening) change(undo func(), err error) error {
	if undo != nil && !o.created {
		o.undo = append(o.undo, undo)
	}
	return err
}
