package loopback_test

import (
	"testing"
	"testing/synctest"

	"github.com/ringtail-net/ringtail/hal"
)

func TestBubbleSeesAWireFromOutside(t *testing.T) {
	outer, err := hal.Open("loopback:outer?mtu=9000")
	if err != nil {
		t.Fatal(err)
	}
	defer outer.Close()
	synctest.Test(t, func(t *testing.T) {
		inner, err := hal.Open("loopback:outer")
		if err != nil {
			t.Fatal(err)
		}
		defer inner.Close()
		if mtu := inner.Info().MTU; mtu != 9000 {
			t.Errorf("the device has an MTU of %d, so it is on another wire", mtu)
		}
	})
}
