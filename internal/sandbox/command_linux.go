package sandbox

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// runCommand runs a command in new namespaces and returns its exit code. serve gets the spec of the TAP
// that is the command's only link, and a function that starts the command and waits for its end.
func runCommand(args []string, mtu int, serve func(spec string, command func()) error) (int, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	ours := os.NewFile(uintptr(pair[0]), "socket")
	defer ours.Close()
	unix.FcntlInt(uintptr(pair[1]), unix.F_SETFD, 0) // the child inherits it: ExtraFiles would replace the caller's descriptor 3
	uid, gid := os.Getuid(), os.Getgid()
	cmd := &exec.Cmd{
		// A Go process has threads, so it cannot enter a user namespace. This program starts again in one.
		Path: "/proc/self/exe", Args: append([]string{insideName, strconv.Itoa(pair[1]), strconv.Itoa(mtu)}, args...),
		Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr,
		SysProcAttr: &syscall.SysProcAttr{
			Cloneflags:  unix.CLONE_NEWUSER | unix.CLONE_NEWNET | unix.CLONE_NEWNS,
			UidMappings: []syscall.SysProcIDMap{{ContainerID: uid, HostID: uid, Size: 1}},
			GidMappings: []syscall.SysProcIDMap{{ContainerID: gid, HostID: gid, Size: 1}},
			AmbientCaps: []uintptr{unix.CAP_NET_ADMIN, unix.CAP_SYS_ADMIN},
			Pdeathsig:   unix.SIGKILL,
		},
	}
	runtime.LockOSThread() // Pdeathsig is sent when the starting thread ends
	defer runtime.UnlockOSThread()
	signals := make(chan os.Signal, 4)
	for _, s := range []os.Signal{unix.SIGINT, unix.SIGQUIT, unix.SIGTERM, unix.SIGHUP} {
		if !signal.Ignored(s) { // as after nohup, which the command inherits
			signal.Notify(signals, s)
		}
	}
	defer close(signals)
	defer signal.Stop(signals)
	err = cmd.Start()
	unix.Close(pair[1])
	if err != nil {
		return 0, withRemedy(fmt.Errorf("new namespaces: %w", err))
	}
	go func() {
		for s := range signals {
			// The terminal sends the other two to the command itself, which may need the network to clean up.
			if s == unix.SIGTERM || s == unix.SIGHUP {
				cmd.Process.Signal(s)
			}
		}
	}()

	// Without a descriptor the child has failed, and has printed the reason.
	if tap, ok := receiveDescriptor(pair[0]); ok {
		err = serve(fmt.Sprintf("tap:?fd=%d&mtu=%d", tap, mtu), func() {
			ours.Write([]byte{0})
			cmd.Wait()
		})
	}
	if cmd.ProcessState == nil {
		ours.Close() // a child that waits for the byte ends
		cmd.Wait()
		return exitFailed, err
	}
	if status := cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signaled() {
		return 128 + int(status.Signal()), err
	}
	return cmd.ProcessState.ExitCode(), err
}

func receiveDescriptor(socket int) (fd int, ok bool) {
	control := make([]byte, unix.CmsgSpace(4))
	_, n, _, _, _ := unix.Recvmsg(socket, make([]byte, 1), control, unix.MSG_CMSG_CLOEXEC)
	if messages, _ := unix.ParseSocketControlMessage(control[:n]); len(messages) == 1 {
		if fds, _ := unix.ParseUnixRights(&messages[0]); len(fds) == 1 {
			return fds[0], true
		}
	}
	return 0, false
}

// withRemedy adds the remedies to an error by which a system restricts user namespaces or TAPs.
func withRemedy(err error) error {
	if !errors.Is(err, os.ErrPermission) && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, unix.ENOSPC) {
		return err
	}
	program, _ := os.Executable()
	return fmt.Errorf(`%w
The sandbox needs user namespaces, and permission to open /dev/net/tun.
  Ubuntu 24.04 and later: write this line to /etc/apparmor.d/sandbox, and run systemctl reload apparmor
      abi <abi/4.0>, profile sandbox %q flags=(unconfined) { userns, }
  Docker: --security-opt seccomp=unconfined --security-opt apparmor=unconfined --device /dev/net/tun
  elsewhere: sysctl user.max_user_namespaces=10000; modprobe tun; chmod 666 /dev/net/tun`, err, program)
}
