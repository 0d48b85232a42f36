package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"github.com/vishvananda/netlink"

	"github.com/ringtail-net/ringtail/cmd/ringtail/internal/load"
)

// demoChildName is os.Args[0] of the child process that measures a device. The next argument is the
// name of the driver.
const demoChildName = "ringtail-demo-device"

// demoChildErrors maps the child's exit codes to the errors that the demo must recognise.
var demoChildErrors = map[int]error{3: os.ErrPermission, 4: load.ErrWrongData}

// measureInNamespace measures the device in a child process that has its own network namespace. The
// kernel removes the namespace and its interfaces when the child exits.
func (v demoDevice) measureInNamespace(ctx context.Context) (r deviceResult, err error) {
	out, err := v.runChild(ctx, &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET})
	if errors.Is(err, os.ErrPermission) { // a user namespace is enough for a TAP, but not for BPF
		out, err = v.runChild(ctx, &syscall.SysProcAttr{
			Cloneflags:  syscall.CLONE_NEWNET | syscall.CLONE_NEWUSER,
			UidMappings: []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}},
			GidMappings: []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}},
		})
	}
	if errors.Is(err, syscall.ENOSPC) { // user.max_user_namespaces is 0
		return r, os.ErrPermission
	}
	if err != nil {
		return r, err
	}
	err = json.Unmarshal(out, &r)
	return r, err
}

// runChild returns the output of the child, or its error.
func (v demoDevice) runChild(ctx context.Context, attr *syscall.SysProcAttr) ([]byte, error) {
	child := exec.CommandContext(ctx, "/proc/self/exe", v.driver)
	child.Args[0] = demoChildName
	child.SysProcAttr = attr
	out, err := child.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		if known, ok := demoChildErrors[exit.ExitCode()]; ok {
			return nil, known
		}
		if line, _, _ := bytes.Cut(exit.Stderr, []byte("\n")); len(line) > 0 {
			return nil, errors.New(string(line))
		}
	}
	if err != nil {
		return nil, fmt.Errorf("a process in a new network namespace: %w", err)
	}
	return out, nil
}

// runIfDemoChild measures a device and exits, if measureInNamespace has started this process.
func runIfDemoChild() {
	for _, v := range demoDevices {
		if len(os.Args) == 2 && os.Args[0] == demoChildName && os.Args[1] == v.driver {
			os.Exit(reportToParent(v.measureAsChild()))
		}
	}
}

func (v demoDevice) measureAsChild() (deviceResult, error) {
	if v.driver == "afxdp" {
		if err := addVethPair("veth0", "veth1"); err != nil {
			return deviceResult{}, fmt.Errorf("creating a veth pair (modprobe veth): %w", err)
		}
	}
	return v.measure(context.Background())
}

// reportToParent prints the result or the error, and returns the exit code.
func reportToParent(r deviceResult, err error) int {
	if err == nil {
		err = writeJSON(os.Stdout, r)
	}
	if err == nil {
		return 0
	}
	fmt.Fprintln(os.Stderr, oneLine(err))
	for code, known := range demoChildErrors {
		if errors.Is(err, known) {
			return code
		}
	}
	return 1
}

// addVethPair creates a veth pair with one queue, and brings both ends up.
func addVethPair(name, peerName string) error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	attrs.NumRxQueues, attrs.NumTxQueues = 1, 1
	veth := netlink.NewVeth(attrs)
	veth.PeerName = peerName
	if err := netlink.LinkAdd(veth); err != nil {
		return err
	}
	peer, err := netlink.LinkByName(peerName)
	if err != nil {
		return err
	}
	return errors.Join(netlink.LinkSetUp(veth), netlink.LinkSetUp(peer))
}
