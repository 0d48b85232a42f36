package overlay

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The command links a project's own Ringtail from 0.5.0 on, and the overlay asserts that the module's values
// implement these interfaces. A new method therefore belongs in a separate, optional interface.
func TestOverlayRequiresOnlyReleasedMethods(t *testing.T) {
	for _, released := range []struct{ file, name, methods string }{
		{"syscall_socket.go.txt", "RingtailCalls", "Emulate Bypassed"},
		{"net_socket.go.txt", "ringtailHost", "Simulated SharesAddrs Resolves Socket LookupIP DialDNS Interfaces InterfaceAddrs"},
		{"net_socket.go.txt", "ringtailSocket", "Family Open Addrs Collectable Accept Close Shutdown Read Write Writev Receive Send " +
			"CopyTo CopyFrom Setsockopt SetsockoptInt GetsockoptInt Dup RawControl RawRead RawWrite " +
			"SetDeadline SetReadDeadline SetWriteDeadline"},
	} {
		if got := strings.Join(methodsOf(t, released.file, released.name), " "); got != released.methods {
			t.Errorf("%s requires the methods %s, but released modules implement %s", released.name, got, released.methods)
		}
	}
}

// methodsOf returns the names of the methods of an interface in an added file.
func methodsOf(t *testing.T, file, name string) (methods []string) {
	text, err := os.ReadFile(filepath.Join("added", file))
	if err != nil {
		t.Fatal(err)
	}
	parsed, err := parser.ParseFile(token.NewFileSet(), file, text, 0)
	if err != nil {
		t.Fatal(err)
	}
	for node := range ast.Preorder(parsed) {
		if spec, ok := node.(*ast.TypeSpec); ok && spec.Name.Name == name {
			for _, method := range spec.Type.(*ast.InterfaceType).Methods.List {
				methods = append(methods, method.Names[0].Name)
			}
		}
	}
	return methods
}
