package api_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// differs reports whether Demikernel or Linux has the call, and another result.
func (m *misuse) differs() bool {
	agrees := func(other error) bool { return other == m.ours || other == errNone }
	return !agrees(m.demikernel) || !agrees(m.linux)
}

// TestMisuseRule requires a reason for every case whose results differ, and that no case is in the
// table twice.
func TestMisuseRule(t *testing.T) {
	seen := map[string]bool{}
	for _, m := range misuses {
		if seen[m.id()] {
			t.Errorf("%s stands there twice", m.id())
		}
		seen[m.id()] = true
		if m.why == "" && m.differs() {
			t.Errorf("%s: ours is %s, Demikernel's %s, Linux's %s: that needs a reason", m.id(), shown(m.ours), shown(m.demikernel), shown(m.linux))
		}
	}
}

// TestMisuseDocument compares api/testdata/misuse.md with the cases that differ.
func TestMisuseDocument(t *testing.T) {
	var rows bytes.Buffer
	differ := 0
	for _, m := range misuses {
		if !m.differs() {
			continue
		}
		differ++
		linux, ours := shown(m.linux), shown(m.ours)
		if m.page != "" {
			linux += " (" + m.page + ")"
		}
		if _, isErrno := m.ours.(syscall.Errno); isErrno && m.late {
			ours += " ✉"
		}
		fmt.Fprintf(&rows, "| %s: %s | %s | %s | %s | %s |\n", m.call, m.name, shown(m.demikernel), linux, ours, m.why)
	}
	testenv.Document(t, "testdata/misuse.md", fmt.Appendf(nil, misuseDocument, len(misuses), differ, &rows))
}

var misuseDocument = strings.ReplaceAll(`# Misuse of the queue API

<!-- Generated from api/misuse_*_test.go by
    go test ./api -run TestMisuseDocument -ringtail.update -->

This page lists the invalid and unusual calls of the queue API whose result differs from Demikernel's or from Linux's.
[The tests](../misuse_test.go) make %d such calls, and %d of them differ. For the others, Ringtail agrees with
both systems, as far as they have the call.

Where the two systems disagree, Ringtail returns Linux's error if Demikernel lacks the feature or departs from POSIX. It
returns Demikernel's error if both are justified.

Compare errors with ''errors.Is(err, syscall.EINVAL)''. Every error is an ''*api.Error'' that names the call and the
descriptor, except for the error of a context, and ''net.ErrClosed'' from a wait.

The columns come from these sources:

- **Demikernel**: its source code of October 2024 (inetstack), which was read but not run. Its ENOTSUP is EOPNOTSUPP on
  Linux.
- **Linux**: the tests, with non-blocking sockets on the loopback interface. If a result names a manual page, it is taken
  from that page.
- **Ringtail**: the tests, on an in-memory link, and on a TAP, a packet socket and AF_XDP with the kernel as the peer.

The table uses these marks:

- ✉: the call returns a token, and the error arrives in its completion. All errors that depend on the state of a socket
  are reported in this way. The call itself returns errors about its arguments or its descriptor, and errors after Exit.
- "waits": there is no error. The operation stays pending until an event completes it.
- "counted": the call only increments Stats.Misused. With Config.Strict it panics.
- "–": the system has no such call, or its result is not known.

| Case | Demikernel | Linux | Ringtail | Reason |
|---|---|---|---|---|
%s`, "''", "`")

// errnos are the names of the errors in the table. Their texts differ between systems.
var errnos = map[error]string{
	syscall.EACCES: "EACCES", syscall.EAGAIN: "EAGAIN", syscall.EADDRINUSE: "EADDRINUSE", syscall.EADDRNOTAVAIL: "EADDRNOTAVAIL",
	syscall.EAFNOSUPPORT: "EAFNOSUPPORT", syscall.EALREADY: "EALREADY", syscall.EBADF: "EBADF", syscall.EBUSY: "EBUSY",
	syscall.ECANCELED: "ECANCELED", syscall.ECONNABORTED: "ECONNABORTED", syscall.ECONNREFUSED: "ECONNREFUSED",
	syscall.ECONNRESET: "ECONNRESET", syscall.EDESTADDRREQ: "EDESTADDRREQ", syscall.EFAULT: "EFAULT",
	syscall.EHOSTUNREACH: "EHOSTUNREACH", syscall.EINPROGRESS: "EINPROGRESS", syscall.EINVAL: "EINVAL",
	syscall.EISCONN: "EISCONN", syscall.EMSGSIZE: "EMSGSIZE", syscall.ENODEV: "ENODEV", syscall.ENETUNREACH: "ENETUNREACH", syscall.ENOENT: "ENOENT",
	syscall.ENOPROTOOPT: "ENOPROTOOPT", syscall.ENOBUFS: "ENOBUFS", syscall.ENOTCONN: "ENOTCONN", syscall.ENOTSOCK: "ENOTSOCK", syscall.EOPNOTSUPP: "EOPNOTSUPP",
	syscall.EPIPE: "EPIPE", syscall.EPROTO: "EPROTO", syscall.EPROTONOSUPPORT: "EPROTONOSUPPORT",
	syscall.ETIMEDOUT: "ETIMEDOUT",

	net.ErrClosed: "net.ErrClosed", context.DeadlineExceeded: "context.DeadlineExceeded",
}

// shown returns the text of a result in the document.
func shown(err error) string {
	switch {
	case err == nil:
		return "works"
	case errnos[err] != "":
		return "`" + errnos[err] + "`"
	case errors.As(err, new(syscall.Errno)):
		panic(fmt.Sprintf("add %d (%v) to errnos", err, err))
	}
	return err.Error()
}
