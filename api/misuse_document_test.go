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

// TestMisuseDocument compares docs/reference/misuse.md with the cases that differ.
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
	testenv.Document(t, "../docs/reference/misuse.md", fmt.Appendf(nil, misuseDocument, len(misuses), differ, &rows))
}

var misuseDocument = strings.ReplaceAll(`# Misuse: the errors of wrong calls

<!-- Generated from api/misuse_*_test.go by
    go test ./api -run TestMisuseDocument -ringtail.update -->

[The tests](../../api/misuse_test.go) make %d calls of the queue API that are wrong, or seem so. This page has the
%d whose result differs from Demikernel's or from Linux's. The others agree with both, as far as they have the call.

The rule: the result is Linux's error if Demikernel lacks the feature or differs from POSIX, and
Demikernel's error if both are justified.

- **Demikernel** is its source as of October 2024 (inetstack), which was read and not run. Its
  ENOTSUP is EOPNOTSUPP on Linux.
- **Linux** is measured by the tests, with non-blocking sockets on the loopback interface. A
  result with the name of a manual page is from that page.
- **ours** is tested on a wire in memory, and on a TAP, a packet socket and AF_XDP with the kernel
  at the other end. Compare errors with ''errors.Is(err, syscall.EINVAL)''.
- ✉: the call returns a token, and the error is in its completion. So are all errors that depend
  on the state of a socket. Errors of the arguments, of the descriptor, and after Exit are returned
  by the call itself.
- "waits" is no error: the op is pending until an event completes it. "counted": the call only
  increments Stats.Misused; with Config.Strict it panics. "–": there is no such call, or its result
  is not known.

Every error is an ''*api.Error'' with the call and the descriptor, except the error of a context,
and ''net.ErrClosed'' of a wait.

| case | Demikernel | Linux | ours | why |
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
