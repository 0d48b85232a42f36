package bubbles

import (
	"testing"
	"testing/synctest"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/ringtailtest"
)

// The summary must name the tests whose names begin with TestSpotBlind, and no others.

var (
	long        = ringtail.Config{Faults: "delay=1ms"}
	short       = ringtail.Config{Faults: "delay=50us"}
	seededShort = ringtail.Config{Faults: short.Faults, Seed: 1}
)

// bubbleWith runs a bubble that opens these hosts.
func bubbleWith(t *testing.T, hosts ...ringtail.Config) {
	synctest.Test(t, func(t *testing.T) {
		for i, config := range hosts {
			open(t, i+1, config)
		}
	})
}

func TestSpotBlindSeed(t *testing.T) { bubbleWith(t, ringtail.Config{}, seededShort) }

func TestSpotBlindLong(t *testing.T) { bubbleWith(t, long, short) }

func TestSpotBlindLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := open(t, 1, ringtail.Config{Faults: "off", Seed: 1})
		host.SetFaults(long.Faults)
	})
}

func TestSpotBlindInEachBubble(t *testing.T) {
	bubbleWith(t, long)
	bubbleWith(t, seededShort)
}

func TestSpotOneGoodBubble(t *testing.T) {
	bubbleWith(t, long)
	bubbleWith(t, short)
	bubbleWith(t, seededShort)
}

func TestSpotOneHostWithoutSeed(t *testing.T) { bubbleWith(t, short, seededShort) }

func TestSpotSeedWithoutFaults(t *testing.T) { bubbleWith(t, ringtail.Config{Seed: 1}) }

func TestSpotOneDirection(t *testing.T) { bubbleWith(t, ringtail.Config{Faults: "delay=1ms,dir=tx"}) }

func openHosts(_ *testing.T, network *ringtailtest.Network) {
	network.Host("server")
	network.Host("client")
}

func TestSpotUsualLinks(t *testing.T) { ringtailtest.Run(t, openHosts) }

func TestSpotBlindLink(t *testing.T) { ringtailtest.Link{Faults: "delay=1ms"}.Run(t, openHosts) }
