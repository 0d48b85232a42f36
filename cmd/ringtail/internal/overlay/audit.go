package overlay

import (
	"fmt"
	"go/ast"
	"go/build"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The places of the part network show that the code which the overlay changes is still there. They do
// not show that a new Go has no other way to the kernel, which a program would use without a word. So
// this file checks each use of a descriptor and each creation of a socket in package net against a
// list.

// kernelUses lists, for each function of package net, what it does on the kernel without the overlay
// stepping in. The comments tell why no socket of a host gets there.
var kernelUses = map[string]string{
	// Every TCP, UDP and IP socket begins in internetSocket, which asks the host first.
	"internetSocket":       "socket",
	"socket":               "sysSocket newFD",
	"sysSocket":            "socketFunc",
	"netFD.init":           "pfd.Init",
	"netFD.connect":        "pfd.Sysfd pfd.Init pfd.WaitWrite",
	"netFD.dial":           "pfd.Sysfd",
	"netFD.listenStream":   "pfd.Sysfd",
	"netFD.listenDatagram": "pfd.Sysfd",

	// These sockets belong to the kernel.
	"unixSocket": "socket",
	"newFileFD":  "newFD pfd.Unbound",

	// Only Unix and IP sockets use these.
	"netFD.readFrom": "pfd.ReadFrom",
	"netFD.readMsg":  "pfd.ReadMsg",
	"netFD.writeTo":  "pfd.WriteTo",

	// The overlay returns before these.
	"netFD.accept":   "pfd.Accept pfd.Sysfd newFD",
	"rawConn.PollFD": "pfd",
	"spliceFrom":     "pfd",
	"spliceTo":       "pfd",
	"sendFile":       "pfd",

	// This netlink socket reads the machine's addresses, if interfaceAddrTable leaves that to the kernel.
	"netlinkAddrMessages": "Socket",

	// Probes of the kernel's features, which send nothing.
	"ipStackCapabilities.probe": "sysSocket",
	"initMPTCPavailable":        "sysSocket",
}

// socketMakers are the functions of package net, and of package syscall, that return a new socket.
var socketMakers = []string{"socket", "sysSocket", "socketFunc", "newFD", "Socket"}

// audit returns an error if package net, as it is compiled for Linux, has a use of the kernel that
// kernelUses lacks.
func (s *source) audit() error {
	dir := filepath.Join(s.dir, "net")
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	linux := build.Default
	linux.GOOS, linux.GOARCH, linux.CgoEnabled = "linux", "amd64", true
	for _, entry := range entries {
		name := entry.Name()
		matches, _ := linux.MatchFile(dir, name)
		if !matches || filepath.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
			continue
		}
		f, err := s.read(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		if f.unparsed != nil {
			return f.unparsed
		}
		for _, d := range f.declarations() {
			listed := strings.Fields(kernelUses[d.name])
			for _, use := range usesOfKernel(d.body) {
				if !slices.Contains(listed, use) {
					return fmt.Errorf("net/%s %s has an unknown use of %s", name, d.name, use)
				}
			}
		}
	}
	return nil
}

// usesOfKernel returns the names of the socket makers that a body calls, and its uses of the field pfd
// other than the calls that the overlay redirects.
func usesOfKernel(body ast.Node) (uses []string) {
	ast.Inspect(body, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			if name := nameOf(n.Fun); slices.Contains(socketMakers, name) {
				uses = append(uses, name)
			}
		case *ast.SelectorExpr:
			if n.Sel.Name == "pfd" {
				uses = append(uses, "pfd")
			}
			if field, ok := n.X.(*ast.SelectorExpr); ok && field.Sel.Name == "pfd" {
				if !slices.Contains(descriptorCalls, n.Sel.Name) {
					uses = append(uses, "pfd."+n.Sel.Name)
				}
				return false
			}
		}
		return true
	})
	return uses
}
