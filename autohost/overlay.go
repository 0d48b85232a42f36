package autohost

import (
	"errors"
	"net"

	"github.com/ringtail-net/ringtail/internal/plainnet"
)

// hooks are the methods that the overlay of "ringtail build" adds to net.Resolver. Their comments are in
// the directory added of the package overlay.
type hooks interface {
	RingtailLabels() any
	RingtailThreadIsLocked() bool
	RingtailBeforeExit(func(failed bool))
	RingtailStop() (descriptors []int)
}

// firstHooks are the methods that the overlay has in all releases of the command.
type firstHooks interface {
	RingtailFits(host any) bool
	RingtailLabels() any
	RingtailAtExit(func())
}

// findHooks returns nil unless the program was compiled with an overlay that fits this module.
func findHooks() hooks {
	overlay, ok := any(net.DefaultResolver).(firstHooks)
	if !ok || !overlay.RingtailFits(new(plainnet.Host)) {
		return nil
	}
	if all, ok := overlay.(hooks); ok {
		return all
	}
	return olderOverlay{overlay}
}

// olderOverlay implements hooks for a command that is older than this module.
type olderOverlay struct{ firstHooks }

// RingtailThreadIsLocked assumes a locked thread, because an older overlay cannot find out.
func (olderOverlay) RingtailThreadIsLocked() bool { return true }

func (o olderOverlay) RingtailBeforeExit(f func(failed bool)) {
	o.RingtailAtExit(func() { f(false) })
}

func (olderOverlay) RingtailStop() []int {
	warn(errors.New("at exit: the program can use the kernel's sockets until the host is drained; compile it with a newer ringtail command"))
	return nil
}
