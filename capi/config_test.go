package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

// describe returns the device, the addresses and the MSS of an environment and a file, or the error.
func describe(t *testing.T, env, file string) string {
	dir := t.TempDir() + string(filepath.Separator)
	variables := map[string]string{}
	if file != "" {
		variables["CONFIG_PATH"] = dir + "c.yaml"
		if err := os.WriteFile(dir+"c.yaml", []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for v := range strings.FieldsSeq(env) {
		name, value, _ := strings.Cut(v, "=")
		variables[name] = value
	}
	cfg, err := readConfig(func(name string) (string, bool) { value, ok := variables[name]; return value, ok })
	if err != nil {
		return strings.ReplaceAll(err.Error(), dir, "")
	}
	return fmt.Sprint(cfg.HAL, " ", cfg.Addrs, " mss ", cfg.mss, " ", strings.ReplaceAll(fmt.Sprint(cfg.ignored), dir, ""))
}

func TestConfig(t *testing.T) {
	data, err := os.ReadFile("testdata/config.yaml")
	if err != nil {
		t.Fatal(err)
	}
	file := string(data)
	edit := func(old, new string) string { return strings.ReplaceAll(file, old, new) }
	notepad := "\xff\xfe"
	for _, u := range utf16.Encode([]rune(file)) {
		notepad += string([]byte{byte(u), byte(u >> 8)})
	}
	const powder, packet = "LIBOS=catpowder", "packet:eth1 [10.77.0.2/0]"
	for _, c := range []struct{ env, file, want string }{
		{powder, file, packet},
		{powder, "\ufeff" + edit("\n", "\r\n"), packet},
		{powder, notepad, packet},
		{powder, "---\n" + edit("10.77.0.2", "'10.77.0.2' # ours\n  # local_ipv4_addr: 10.0.0.9"), packet},
		{powder, "ours: &a 10.77.0.2\ndemikernel: {local_ipv4_addr: *a}\nraw_socket: {linux_interface_name: eth1}", packet},
		{powder, "catnip:\n  my_ipv4_addr: 10.77.0.2\n  my_interface_name: eth1\n", packet},
		{powder + " LOCAL_IPV4_ADDR=10.0.0.3 LINUX_INTERFACE_NAME=eth2", file, "packet:eth2 [10.0.0.3/0]"},
		{powder + " RINGTAIL_HAL=afxdp:eth2", file, "afxdp:eth2 [10.77.0.2/0]"},
		{powder + " RINGTAIL_ADDR=10.0.0.3/24", edit("10.77.0.2", "XX.XX.XX.XX"), "packet:eth1 [10.0.0.3/24]"},
		{powder + " RINGTAIL_ADDR=dhcp", file, "packet:eth1 []"},
		{"LIBOS=Catnap", edit("10.77.0.2", "XX.XX.XX.XX"), "kernel: []"},
		{"LIBOS=catnip", file, "dpdk:0000:03:00.1 [10.77.0.2/0]"},
		{"LIBOS=catnip", edit("03:00.1", "0001:03:00.1,a=1,b=2"), "dpdk:0001:03:00.1?a=1&b=2 [10.77.0.2/0]"},

		{powder, file, packet + " mss 1200 <nil>"},
		{powder + " MSS=536", file, packet + " mss 536 <nil>"},
		{powder, edit("  mss: 1200\n", ""), packet + " mss 0 <nil>"},
		{powder, edit("1200", "87"), packet + ` mss 0 c.yaml:14: the MSS "87" is ignored: write a number`},
		{powder, edit("1200", "large"), packet + ` mss 0 c.yaml:14: the MSS "large" is ignored`},
		{"LIBOS=catnap", file, "kernel: [] mss 0 <nil>"},

		{"", file, `no device is selected: LIBOS is "": set it to catnap,`},
		{"LIBOS=catnap CONFIG_PATH=none.yaml", "", "open none.yaml: "},
		{powder, "", `CONFIG_PATH is not set, so the configuration has no raw_socket.linux_interface_name: write`},
		{powder, "\x00ELF", "c.yaml (CONFIG_PATH): the file is binary"},
		{powder, edit("  xdp", "\txdp"), "c.yaml:7: found "},
		{powder, "```yaml\n" + file, "c.yaml:1: found "},
		{powder, edit("1500", "1500 # gr\xf6\xdfer"), "c.yaml:13: invalid "},
		{powder, edit("10.77.0.2", "XX.XX.XX.XX"), `c.yaml:3: "XX.XX.XX.XX" is not an IPv4 address: give the host's`},
		{powder, edit("10.77.0.2", "fd00::2"), `c.yaml:3: "fd00::2" is not an IPv4 address`},
		{powder, edit(`"eth1"`, "[eth1, eth2]"), "c.yaml:6: want one value"},
		{powder, edit("local_link_addr", "local_ipv4_addr"), "c.yaml:4: local_ipv4_addr is also in line 3: remove one"},
		{powder, edit("  local_", "local_"), `c.yaml has no demikernel.local_ipv4_addr: write "local_ipv4_addr: 10.77.0.2" indented below`},
		{"LIBOS=catnip", edit(`"-a", `, ""), "c.yaml:9: name a NIC"},
		{"LIBOS=catnip", edit("03:00.1", "WW:WW.W"), "c.yaml:9: name a NIC"},
		{"LIBOS=catnip", "# empty\n", "c.yaml has no dpdk.eal_init"},
	} {
		if got := describe(t, c.env, c.file); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s with %.50q:\n got %s\nwant %s", c.env, c.file, got, c.want)
		}
	}
}

func FuzzConfig(f *testing.F) {
	f.Add("demikernel: {local_ipv4_addr: &a 10.0.0.1}\ndpdk: {eal_init: [-a, '01:00.0', *a]}\nraw_socket: *a")
	f.Fuzz(func(t *testing.T, file string) {
		describe(t, "LIBOS=catpowder", file)
		describe(t, "LIBOS=catnip", file)
	})
}
