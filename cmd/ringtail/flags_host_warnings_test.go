package main

import (
	"testing"

	"github.com/spf13/cobra"

	"github.com/ringtail-net/ringtail/internal/base/friend"
)

func TestWarningsOmitRemediesInGo(t *testing.T) {
	var flags hostFlags
	var c cobra.Command
	messages := new(buffer)
	con := console{err: messages}
	flags.register(&c, con)
	if err := c.ParseFlags([]string{"--hal", newWire(), "--addr", "10.0.0.1/24", "--no-address-check"}); err != nil {
		t.Fatal(err)
	}
	host, err := flags.open(t.Context(), con)
	if err != nil {
		t.Fatal(err)
	}
	friend.Of(host.Net()).Config().Logger.Warn("it is full: raise --size; in Go, call SetSize", "count", 3)
	host.Close()
	if got, want := messages.String(), "ringtail: it is full: raise --size; count=3\n"; got != want {
		t.Errorf("the command prints %q, want %q", got, want)
	}
}
