package npcap

import (
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/blocking"
)

// This file has all code that uses unsafe: the calls of wpcap.dll, and Windows' list of adapters.

// dll has the addresses of the functions of wpcap.dll, once load has succeeded. pcap(3PCAP) describes them.
var dll struct {
	create, setSnaplen, setPromisc, setBufferSize, setTimeout, setImmediateMode, activate, datalink uintptr
	compile, setfilter, freecode, nextEx, sendpacket, stats, geterr, breakloop, close               uintptr
}

// load loads wpcap.dll. It looks only in Npcap's directory, also for the libraries that wpcap.dll needs, so that no
// library in the working directory or in PATH is run.
var load = sync.OnceValue(func() error {
	system, err := windows.GetSystemDirectory()
	if err != nil {
		return fmt.Errorf("system directory: %w", err)
	}
	path := filepath.Join(system, "Npcap", "wpcap.dll")
	module, err := windows.LoadLibraryEx(path, 0, windows.LOAD_LIBRARY_SEARCH_DLL_LOAD_DIR|windows.LOAD_LIBRARY_SEARCH_SYSTEM32)
	if err != nil {
		return fmt.Errorf("cannot load %s (install Npcap from https://npcap.com): %w: %w", path, hal.ErrNotSupported, err)
	}
	for name, address := range map[string]*uintptr{
		"create": &dll.create, "set_snaplen": &dll.setSnaplen, "set_promisc": &dll.setPromisc, "set_buffer_size": &dll.setBufferSize,
		"set_timeout": &dll.setTimeout, "activate": &dll.activate, "datalink": &dll.datalink, "compile": &dll.compile,
		"setfilter": &dll.setfilter, "freecode": &dll.freecode, "next_ex": &dll.nextEx, "sendpacket": &dll.sendpacket,
		"stats": &dll.stats, "geterr": &dll.geterr, "breakloop": &dll.breakloop, "close": &dll.close,
	} {
		if *address, err = windows.GetProcAddress(module, "pcap_"+name); err != nil {
			return fmt.Errorf("%s lacks pcap_%s (install a newer Npcap from https://npcap.com): %w", path, name, hal.ErrNotSupported)
		}
	}
	dll.setImmediateMode, _ = windows.GetProcAddress(module, "pcap_set_immediate_mode") // wine 8 lacks it
	return nil
})

// call calls a function of the DLL that returns an int, which has 32 bits.
//
//go:uintptrescapes
func call(function uintptr, args ...uintptr) int32 {
	result, _, _ := syscall.SyscallN(function, args...)
	return int32(result)
}

// Constants of pcap.h.
const (
	errorBreak             = -2
	errorNoSuchDevice      = -5
	errorPermDenied        = -8
	errorIfaceNotUp        = -9
	errorPromiscPermDenied = -11
	warningPromiscNotSup   = 2
	linkTypeEthernet       = 1
	netmaskUnknown         = 0xffffffff
	errbufSize             = 256
)

// A handle is a pcap_t. One goroutine at a time may use it, except for interrupt.
type handle struct {
	pcap uintptr

	// The results of the last pcap_next_ex, in the DLL's memory.
	header *struct{ seconds, microseconds, captured, length uint32 } // pcap_pkthdr: a long has 32 bits on Windows
	data   *byte
}

// handleConfig describes what a handle receives.
type handleConfig struct {
	filter      string // see pcap-filter(7)
	promiscuous bool
	buffer      int // bytes that the kernel holds for the handle
}

// openHandle opens a handle on a device, such as \Device\NPF_{GUID}.
func openHandle(device string, c handleConfig) (*handle, error) {
	name, message := append([]byte(device), 0), make([]byte, errbufSize)
	pcap, _, _ := syscall.SyscallN(dll.create, uintptr(unsafe.Pointer(&name[0])), uintptr(unsafe.Pointer(&message[0])))
	if pcap == 0 {
		return nil, fmt.Errorf("pcap_create: %s", windows.ByteSliceToString(message))
	}
	h := &handle{pcap: pcap}
	err := h.activate(c)
	if err == nil {
		err = h.setFilter(c.filter)
	}
	if err != nil {
		h.close()
		return nil, err
	}
	return h, nil
}

func (h *handle) activate(c handleConfig) error {
	// These calls fail only on a handle that is active.
	call(dll.setSnaplen, h.pcap, blocking.MaxReceived)
	call(dll.setBufferSize, h.pcap, uintptr(c.buffer))
	if c.promiscuous {
		call(dll.setPromisc, h.pcap, 1)
	}
	if dll.setImmediateMode != 0 {
		call(dll.setImmediateMode, h.pcap, 1)
		call(dll.setTimeout, h.pcap, uintptr(dropsInterval.Milliseconds()))
	} else {
		call(dll.setTimeout, h.pcap, 1) // without immediate mode a frame waits for up to that many milliseconds
	}
	switch status := call(dll.activate, h.pcap); {
	case status == errorPermDenied, status == errorPromiscPermDenied:
		return fmt.Errorf("%w (run as an administrator, or install Npcap without restricting it to administrators): %w", h.lastError("activate"), windows.ERROR_ACCESS_DENIED)
	case status == errorNoSuchDevice:
		return fmt.Errorf("%w (start Npcap with net start npcap, and enable it in the adapter's properties)", h.lastError("activate"))
	case status == errorIfaceNotUp:
		return fmt.Errorf("%w (enable the adapter)", h.lastError("activate"))
	case status == warningPromiscNotSup, status < 0 && c.promiscuous:
		return fmt.Errorf("%w (if the adapter has no promiscuous mode, add promiscuous=off)", h.lastError("activate"))
	case status < 0:
		return h.lastError("activate")
	}
	if call(dll.datalink, h.pcap) != linkTypeEthernet {
		return fmt.Errorf("the adapter carries no Ethernet frames: %w", hal.ErrNotSupported)
	}
	return nil
}

func (h *handle) setFilter(filter string) error {
	text := append([]byte(filter), 0)
	program := new(struct { // bpf_program
		length       uint32
		instructions uintptr
	})
	if call(dll.compile, h.pcap, uintptr(unsafe.Pointer(program)), uintptr(unsafe.Pointer(&text[0])), 1, netmaskUnknown) != 0 {
		return h.lastError("compile")
	}
	status := call(dll.setfilter, h.pcap, uintptr(unsafe.Pointer(program)))
	call(dll.freecode, uintptr(unsafe.Pointer(program)))
	if status != 0 {
		return h.lastError("setfilter")
	}
	return nil
}

// lastError returns the error of the last call, which was of the named function.
func (h *handle) lastError(function string) error {
	text, _, _ := syscall.SyscallN(dll.geterr, h.pcap)
	return fmt.Errorf("pcap_%s: %s", function, windows.BytePtrToString(*(**byte)(unsafe.Pointer(&text))))
}

// receive waits for the next frame, which is valid until the next call of a method. The frame is nil after a timeout or an
// interrupt. length is the frame's length on the wire, which is more than len(frame) if the frame was truncated.
func (h *handle) receive() (frame []byte, length int, err error) {
	switch call(dll.nextEx, h.pcap, uintptr(unsafe.Pointer(&h.header)), uintptr(unsafe.Pointer(&h.data))) {
	case 1:
		return unsafe.Slice(h.data, h.header.captured), int(h.header.length), nil
	case 0, errorBreak:
		return nil, 0, nil
	}
	return nil, 0, h.lastError("next_ex")
}

// send sends a frame, and reports whether the adapter took it.
func (h *handle) send(frame []byte) bool {
	return call(dll.sendpacket, h.pcap, uintptr(unsafe.Pointer(&frame[0])), uintptr(len(frame))) == 0
}

// dropped returns how many frames the kernel has dropped because the handle's buffer was full. The count wraps around.
func (h *handle) dropped() (frames uint32, ok bool) {
	stats := new(struct { // pcap_stat, which has three more fields on Windows
		received, dropped uint32
		_                 [4]uint32
	})
	ok = call(dll.stats, h.pcap, uintptr(unsafe.Pointer(stats))) == 0
	return stats.dropped, ok
}

// interrupt ends a call of receive in another goroutine.
func (h *handle) interrupt() { call(dll.breakloop, h.pcap) }

func (h *handle) close() { call(dll.close, h.pcap) }

// listAdapters returns the adapters that have IPv4 or IPv6 enabled, as ipconfig does.
func listAdapters() ([]adapter, error) {
	const flags = windows.GAA_FLAG_SKIP_ANYCAST | windows.GAA_FLAG_SKIP_MULTICAST | windows.GAA_FLAG_SKIP_DNS_SERVER
	var first *windows.IpAdapterAddresses
	err := error(windows.ERROR_BUFFER_OVERFLOW)
	for size := uint32(16 << 10); errors.Is(err, windows.ERROR_BUFFER_OVERFLOW); { // that error comes with the needed size
		first = (*windows.IpAdapterAddresses)(unsafe.Pointer(&make([]byte, size)[0]))
		err = windows.GetAdaptersAddresses(windows.AF_UNSPEC, flags, 0, first, &size)
	}
	if errors.Is(err, windows.ERROR_NO_DATA) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("listing the adapters: %w", err)
	}
	var list []adapter
	for a := first; a != nil; a = a.Next {
		next := adapter{
			name: windows.UTF16PtrToString(a.FriendlyName), description: windows.UTF16PtrToString(a.Description),
			guid: windows.BytePtrToString(a.AdapterName), luid: a.Luid,
		}
		if a.IfType == windows.IF_TYPE_ETHERNET_CSMACD || a.IfType == windows.IF_TYPE_IEEE80211 { // Npcap shows Wi-Fi as Ethernet
			copy(next.mac[:], a.PhysicalAddress[:])
		}
		for u := a.FirstUnicastAddress; u != nil; u = u.Next {
			if ip, ok := netip.AddrFromSlice(u.Address.IP()); ok {
				next.addrs = append(next.addrs, ip)
			}
		}
		list = append(list, next)
	}
	return list, nil
}
