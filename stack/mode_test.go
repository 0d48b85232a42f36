package stack

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/contract/seeded"
	"github.com/ringtail-net/ringtail/stack/internal/loop"
)

// A modeDevice has only what modeOf looks at.
type modeDevice struct {
	hal.Device
	rx   hal.RxQueue
	info hal.Info
}

func (d modeDevice) Queue(int) (hal.RxQueue, hal.TxQueue, error) { return d.rx, nil, nil }
func (d modeDevice) Info() hal.Info                              { return d.info }

type (
	descriptorRx struct {
		hal.RxQueue
		hal.Pollable
		hal.Looker
	}
	lookingRx struct {
		hal.RxQueue
		hal.Looker
	}
	notifyingRx struct {
		hal.RxQueue
		hal.Notifier
	}
)

// The rows whose names begin with a backquote are the table of the architecture.
func TestModes(t *testing.T) {
	on := func(devices ...hal.Device) []Interface {
		return convertAll(devices, func(d hal.Device) Interface { return Interface{Device: d} })
	}
	packet := modeDevice{rx: descriptorRx{}, info: hal.Info{Queues: 1}}
	tun := modeDevice{rx: descriptorRx{}, info: hal.Info{Queues: 1, PointToPoint: true}}
	dpdk := modeDevice{rx: lookingRx{}, info: hal.Info{Queues: 1}}
	memory := modeDevice{rx: notifyingRx{}, info: hal.Info{Queues: 1}}

	table := "| host | reads | other machinery |\n|---|---|---|\n"
	for _, test := range []struct {
		host     string
		cfg      Config
		inBubble bool
		want     string
	}{
		{"`packet:`, `afxdp:`, `tap:`", Config{Interfaces: on(packet)}, false, "park | deferral, quota, watchdog"},
		{"`packet:` with `BlockThread`", Config{Interfaces: on(packet), BlockThread: true}, false, "lead | deferral, quota, watchdog"},
		{"`tun:`", Config{Interfaces: on(tun)}, false, "park | deferral, quota"},
		{"`dpdk:`, polled", Config{Interfaces: on(dpdk)}, false, "receive, spin, park | deferral, quota, watchdog"},
		{"`loopback:`, `wireguard:`", Config{Interfaces: on(memory)}, false, "receive, park | deferral, quota"},
		{"`ringtailtest`, one core", Config{Interfaces: on(memory), Prompt: true}, true, "receive, park | none"},
		{"`sim`", Config{Interfaces: on(memory), Sim: new(Sim)}, true, "wait for the simulation | none"},

		{"several cores in a bubble", Config{Interfaces: on(memory), Cores: 2}, true, "receive, park | deferral"},
		{"a ring in a bubble", Config{Interfaces: on(tun)}, true, "park | deferral, quota"},
		{"a simulation in real time", Config{Interfaces: on(dpdk), Sim: new(Sim)}, false, "wait for the simulation | none"},
		{"Forward", Config{Interfaces: on(packet), Forward: true}, false, "park | watchdog"},
		{"Foreign", Config{Interfaces: on(packet), Foreign: true}, false, "park | watchdog"},
		{"a NIC and a TUN", Config{Interfaces: on(dpdk, tun)}, false, "park | deferral, quota, watchdog"},
		{"two polled devices", Config{Interfaces: on(dpdk, dpdk)}, false, "receive, park | deferral, quota, watchdog"},
		{"two polled queues", Config{Interfaces: on(modeDevice{rx: lookingRx{}, info: hal.Info{Queues: 2}})}, false, "receive, park | deferral, quota, watchdog"},
	} {
		var m loop.Mode
		if test.inBubble {
			synctest.Test(t, func(*testing.T) { m = modeOf(&test.cfg) })
		} else {
			m = modeOf(&test.cfg)
		}
		if got := describeMode(m); got != test.want {
			t.Errorf("%s: %q, want %q", test.host, got, test.want)
		}
		if test.host[0] == '`' {
			table += "| " + test.host + " | " + test.want + " |\n"
		}
	}
	page := strings.ReplaceAll(string(must(os.ReadFile("../docs/internals/architecture.md"))), "\r", "")
	if !strings.Contains(page, table+"\n") {
		t.Errorf("docs/internals/architecture.md must have this table:\n%s", table)
	}
}

// describeMode returns the last two cells of a row of the table.
func describeMode(m loop.Mode) string {
	var reads, other []string
	add := func(to *[]string, name string, has bool) {
		if has {
			*to = append(*to, name)
		}
	}
	add(&reads, "receive", m.ReceivesFirst)
	add(&reads, "spin", m.Looker != nil)
	add(&reads, "park", m.CallsPark)
	add(&reads, "lead", m.BlockThread)
	add(&reads, "wait for the simulation", m.Simulated)
	add(&other, "deferral", m.Defers)
	add(&other, "quota", m.Defers && m.InRealTime)
	add(&other, "watchdog", m.HasWatchdog)
	add(&other, "none", other == nil)
	return strings.Join(reads, ", ") + " | " + strings.Join(other, ", ")
}

func TestModeBeyondTheTable(t *testing.T) {
	memory := modeDevice{rx: notifyingRx{}}
	for name, test := range map[string]struct {
		device hal.Device
		cfg    Config
		change func(*loop.Mode)
	}{
		"a ring":         {modeDevice{rx: lookingRx{}}, Config{}, func(m *loop.Mode) { m.HasRing, m.HasWatchdog = true, true }},
		"Ringtail's TCP": {memory, Config{TCP: TCPRingtail}, func(m *loop.Mode) { m.CallsWait = true }},
		"two cores":      {memory, Config{Cores: 2}, func(m *loop.Mode) { m.Eager = true }},
		"no ties":        {&seeded.Device{Device: memory, AvoidsTies: true}, Config{}, func(m *loop.Mode) { m.Punctual = true }},
	} {
		want := loop.Mode{InRealTime: true, Defers: true, CallsPark: true, ReceivesFirst: true}
		test.change(&want)
		test.cfg.Interfaces = []Interface{{Device: test.device}}
		if got := modeOf(&test.cfg); got != want {
			t.Errorf("%s: %+v, want %+v", name, got, want)
		}
	}
}
