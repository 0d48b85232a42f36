package host_test

import (
	"encoding/json"
	"log/slog"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/afxdp"
	"github.com/ringtail-net/ringtail/hal/dpdk"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/hal/packet"
	"github.com/ringtail-net/ringtail/hal/tap"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/sim"
	"github.com/ringtail-net/ringtail/stack"
)

// A program can store its Config as JSON, and gets all data back.
func TestConfigAsJSON(t *testing.T) {
	addr := netip.MustParseAddr("fe80::1%rt0")
	want := ringtail.Config{
		HAL: "tap:rt0", Addrs: prefixes("10.0.0.2/24", "fd00::2/64"), Gateways: []netip.Addr{addr}, SLAAC: true,
		Sleep: -1, Limits: stack.Limits{Conns: 5}, Seed: 1<<64 - 1,
		Names: api.Names{
			Servers: []netip.AddrPort{netip.AddrPortFrom(addr, 0)}, Hosts: map[string][]netip.Addr{"router": {addr}},
			Search: []string{"lab.example"}, Timeout: time.Second,
		},
	}
	c := want
	c.Logger, c.Names.Known = slog.Default(), func(string) []netip.Addr { return nil }
	var got ringtail.Config
	text, err := json.Marshal(c)
	if err == nil {
		err = json.Unmarshal(text, &got)
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%s became %+v, %v", text, got, err)
	}
}

// JSON cannot hold a function, and would bring a logger or a device back as an empty one.
func TestConfigsKeepOnlyDataInJSON(t *testing.T) {
	var check func(path string, of reflect.Type)
	check = func(path string, of reflect.Type) {
		switch of.Kind() {
		case reflect.Func, reflect.Chan, reflect.Interface, reflect.Pointer:
			t.Errorf(`%s needs the tag json:"-"`, path)
		case reflect.Slice, reflect.Map:
			check(path, of.Elem())
		case reflect.Struct:
			for _, f := range reflect.VisibleFields(of) {
				if f.IsExported() && f.Tag.Get("json") != "-" {
					check(path+"."+f.Name, f.Type)
				}
			}
		}
	}
	for _, c := range []any{
		ringtail.Config{}, api.Config{}, api.InterceptConfig{}, stack.Config{}, sim.HostConfig{}, sim.Link{},
		afxdp.Config{}, dpdk.Config{}, loopback.Config{}, packet.Config{}, tap.Config{},
		wrap.InjectOptions{}, wrap.PcapOptions{}, wrap.TraceOptions{},
	} {
		of := reflect.TypeOf(c)
		check(of.String(), of)
		text, err := json.Marshal(c)
		if err == nil {
			err = json.Unmarshal(text, reflect.New(of).Interface())
		}
		if err != nil {
			t.Errorf("%v: %v", of, err)
		}
	}
}
