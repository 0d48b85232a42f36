package afxdp

import (
	"errors"
	"fmt"
	"strings"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

const setcap = "run as root, or setcap cap_net_raw,cap_net_admin,cap_bpf,cap_ipc_lock+ep on the program's file"

func capabilitiesFinding() finding {
	f := finding{name: "capabilities", value: "all that are needed"}
	if m := netif.Missing("CAP_NET_RAW", "CAP_NET_ADMIN", "CAP_BPF"); m != nil {
		f.value = "without " + strings.Join(m, ", ")
		f.err = fmt.Errorf("AF_XDP needs the capabilities CAP_NET_RAW, CAP_NET_ADMIN and CAP_BPF, and there is no %s: %s: %w", strings.Join(m, ", "), setcap, unix.EPERM)
	}
	return f
}

// denied adds the remedy to an EPERM that occurs in spite of the capabilities, as in a
// container whose root is not the machine's.
func denied(err error) error {
	if !errors.Is(err, unix.EPERM) {
		return err
	}
	return fmt.Errorf("permission denied despite the capabilities: a container must be privileged, and must use the machine's user namespace: %w", unix.EPERM)
}

// probe checks what can be checked without an interface.
func probe() error {
	if f := capabilitiesFinding(); f.err != nil {
		return f.err
	}
	return probeKernel(filter{})
}

// kernelFinding reports whether the kernel supports AF_XDP with a filter.
func kernelFinding(by filter) finding {
	f := finding{name: "kernel features", value: "all that are needed"}
	if capabilitiesFinding().err != nil {
		f.value = "not known without the capabilities"
	} else if f.err = probeKernel(by); f.err != nil {
		f.value = "not all that are needed"
	}
	return f
}

// probeKernel opens each kind of socket and loads a filter, without attaching anything.
func probeKernel(by filter) error {
	if err := by.checkKernelVersion(); err != nil {
		return err
	}
	if err := netif.CheckFamilies(unix.AF_XDP, unix.AF_PACKET, unix.AF_NETLINK); err != nil {
		return denied(err)
	}
	p := &program{iface: &iface{}, filter: by}
	return errors.Join(p.load(), p.close())
}

// checkKernelVersion returns an error if the kernel is too old for the filter. It comes before all other checks,
// because such a kernel also refuses the tables or the program, with errors whose remedies do not help.
func (f filter) checkKernelVersion() error {
	if (f.kind == byAddress || f.kind == byListener) && lacksFunction(asm.FnXdpLoadBytes) {
		return fmt.Errorf("AF_XDP needs Linux 5.18 or later, because the filter calls bpf_xdp_load_bytes: use packet: on this kernel: %w", hal.ErrNotSupported)
	}
	return nil
}

// lacksFunction reports whether the kernel does not know a function of BPF programs. Unlike the kernel's version,
// this also shows a function that a distribution has backported. It returns false without the capabilities.
func lacksFunction(f asm.BuiltinFunc) bool {
	p, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: ebpf.XDP, License: license, Instructions: asm.Instructions{f.Call(), asm.Return()}})
	if err == nil {
		p.Close()
		return false
	}
	return strings.Contains(err.Error(), "invalid func")
}
