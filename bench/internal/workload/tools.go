package workload

import (
	"context"
	"embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

//go:embed c
var sources embed.FS

// The files of the file server.
const (
	smallFile = "16k.bin"
	largeFile = "1m.bin"
)

// Tools are the C programs, compiled, the input files of the load generators, and the files
// that the file server sends.
type Tools struct {
	Dir                     string // also has the program "reflector", and the client's raw times
	Client, Server, Spinner string // paths
}

// Build compiles the programs into a new folder, which the caller removes.
func Build(ctx context.Context) (t *Tools, err error) {
	if _, err := exec.LookPath("gcc"); err != nil {
		return nil, fmt.Errorf("a client and two servers are C programs: install gcc and libc6-dev: %w", err)
	}
	dir, err := os.MkdirTemp("", "ringtail-bench")
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			os.RemoveAll(dir)
		}
	}()
	if err := os.CopyFS(dir, sources); err != nil {
		return nil, err
	}
	for name, text := range inputs {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			return nil, err
		}
	}
	path := func(name string) string { return filepath.Join(dir, name) }
	for name, size := range map[string]int{smallFile: 16 << 10, largeFile: 1 << 20} {
		if err := os.WriteFile(path(name), make([]byte, size), 0o600); err != nil {
			return nil, err
		}
	}
	for _, name := range []string{"client", "server", "reflector", "spinner"} {
		if out, err := exec.CommandContext(ctx, "gcc", "-O2", "-o", path(name), path("c/"+name+".c"), "-lm").CombinedOutput(); err != nil {
			return nil, fmt.Errorf("gcc %s.c: %w: %s", name, err, out)
		}
	}
	return &Tools{Dir: dir, Client: path("client"), Server: path("server"), Spinner: path("spinner")}, nil
}

// BuildOnDPDK compiles c/dpdk/NAME.c to the program dpdk-NAME in t.Dir.
func (t *Tools) BuildOnDPDK(ctx context.Context, name string) error {
	query, debian := []string{"--cflags", "--libs", "libdpdk"}, "pkgconf libdpdk-dev"
	if name == "lwip" {
		query, debian = append(query, "lwip"), debian+" liblwip-dev"
	}
	flags, err := exec.CommandContext(ctx, "pkg-config", query...).Output()
	if err != nil {
		return fmt.Errorf("%s.c lacks a library: install Debian's packages %s: pkg-config: %w", name, debian, err)
	}
	args := append([]string{"-O3", "-D_GNU_SOURCE", "-o", "dpdk-" + name, "c/dpdk/" + name + ".c", "-lm"}, strings.Fields(string(flags))...)
	gcc := exec.CommandContext(ctx, "gcc", append(args, "-march=native")...) // last, to override DPDK's -march
	gcc.Dir = t.Dir
	if out, err := gcc.CombinedOutput(); err != nil {
		return fmt.Errorf("gcc %s.c: %w: %s", name, err, out)
	}
	return nil
}
