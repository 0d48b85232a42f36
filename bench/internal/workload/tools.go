package workload

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

var (
	//go:embed c/client.c
	clientSource []byte
	//go:embed c/client.h
	clientHeader []byte
	//go:embed c/connections.h
	connectionsHeader []byte
	//go:embed c/server.c
	serverSource []byte
	//go:embed c/spinner.c
	spinnerSource []byte
)

// Tools are the C programs, compiled.
type Tools struct {
	Dir                     string // has the programs, and the client's raw times
	Client, Server, Spinner string // paths
}

// Build compiles the programs into a new folder, which the caller removes.
func Build(ctx context.Context) (t *Tools, err error) {
	dir, err := os.MkdirTemp("", "ringtail-bench")
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			os.RemoveAll(dir)
		}
	}()
	t = &Tools{Dir: dir}
	if _, err := exec.LookPath("gcc"); err != nil {
		return nil, fmt.Errorf("the client and one server are C programs: install gcc and libc6-dev: %w", err)
	}
	for name, source := range map[string][]byte{"client.h": clientHeader, "connections.h": connectionsHeader} {
		if err := os.WriteFile(filepath.Join(dir, name), source, 0o600); err != nil {
			return nil, err
		}
	}
	for _, p := range []struct {
		path   *string
		name   string
		source []byte
	}{{&t.Client, "client", clientSource}, {&t.Server, "server", serverSource}, {&t.Spinner, "spinner", spinnerSource}} {
		*p.path = filepath.Join(dir, p.name)
		if err := os.WriteFile(*p.path+".c", p.source, 0o600); err != nil {
			return nil, err
		}
		if out, err := exec.CommandContext(ctx, "gcc", "-O2", "-o", *p.path, *p.path+".c").CombinedOutput(); err != nil {
			return nil, fmt.Errorf("gcc %s.c: %w: %s", p.name, err, out)
		}
	}
	return t, nil
}
