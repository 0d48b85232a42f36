// Command sockets opens the sockets that the lines of its input name, and prints one line for each.
// It tells a socket of the host from one of the kernel by asking for its file.
package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/http/httptrace"
	"net/netip"
	"os"
	"runtime"
	"strings"
	"syscall"
	"unsafe"
)

// opened keeps the sockets from the garbage collector.
var opened []any

// listener is the result of the last bind.
var listener net.Listener

func main() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		result, err := execute(strings.Fields(lines.Text()))
		if err != nil {
			result = "error: " + err.Error()
		}
		fmt.Println(result)
	}
}

func execute(words []string) (string, error) {
	switch words[0] {
	case "listen": // NETWORK ADDRESS [OPTION...]
		return listen(words[1], words[2], words[3:])
	case "set": // OPTION...
		raw, _ := opened[len(opened)-1].(syscall.Conn).SyscallConn()
		return "ok", setOptions(raw, words[1:])
	case "bind": // NETWORK ADDRESS
		l, err := net.Listen(words[1], words[2])
		listener = l
		return "ok", err
	case "accept":
		c, err := listener.Accept()
		if err != nil {
			return "", err
		}
		return owner(c)
	case "family":
		raw, _ := opened[len(opened)-1].(syscall.Conn).SyscallConn()
		return family(raw)
	case "write": // TEXT
		_, err := fmt.Fprintln(opened[len(opened)-1].(net.Conn), words[1])
		return "ok", err
	case "exit":
		os.Exit(0)
	case "dial": // NETWORK ADDRESS
		c, err := net.Dial(words[1], words[2])
		if err != nil {
			return "", err
		}
		return owner(c)
	case "file":
		_, err := opened[len(opened)-1].(filer).File()
		return "ok", err
	case "join": // GROUP INTERFACE
		raw, _ := opened[len(opened)-1].(syscall.Conn).SyscallConn()
		return "ok", join(raw, words[1], words[2])
	case "key": // PREFIX [SECRET]
		raw, _ := opened[len(opened)-1].(syscall.Conn).SyscallConn()
		return "ok", setKey(raw, words[1], strings.Join(words[2:], " "))
	case "dial-with-key": // ADDRESS PREFIX SECRET
		d := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
			setKey(raw, words[2], words[3]) // the program ignores a failure
			return nil
		}}
		c, err := d.Dial("tcp", words[1])
		if err != nil {
			return "", err
		}
		return owner(c)
	case "share": // ADDRESS GROUP INTERFACE
		return share(words[1], words[2], words[3])
	case "send": // ADDRESS
		_, err := opened[len(opened)-1].(*net.UDPConn).WriteToUDPAddrPort(nil, netip.MustParseAddrPort(words[1]))
		return "ok", err
	case "segments": // ADDRESS
		return "ok", sendSegments(opened[len(opened)-1].(*net.UDPConn), words[1])
	case "close":
		return "ok", opened[len(opened)-1].(net.Conn).Close()
	case "lookup": // NAME
		return lookup(words[1])
	case "lookup-at": // SERVER NAME
		return lookupAt(words[1], words[2])
	case "servers":
		return dialedServers(), nil
	case "syscall": // CALL LOCAL PEER
		return "ok", useSyscall(words[1], words[2], words[3])
	case "records": // NAME
		return records(words[1]), nil
	case "text": // NAME
		texts, err := net.LookupTXT(words[1])
		return fmt.Sprint(texts), err
	case "enter": // NAMESPACE
		return "ok", enter(words[1])
	case "interfaces":
		return interfaces()
	}
	return "", errors.New("unknown command")
}

type filer interface{ File() (*os.File, error) }

// owner returns "host" or "kernel", and keeps the socket open.
func owner(socket any) (string, error) {
	opened = append(opened, socket)
	f, err := socket.(filer).File()
	if errors.Is(err, errors.ErrUnsupported) {
		return "host", nil
	}
	if err != nil {
		return "", err
	}
	return "kernel", f.Close()
}

// listen opens an echo server. It ignores the errors of its options.
func listen(network, address string, options []string) (string, error) {
	config := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
		setOptions(raw, options)
		return nil
	}}
	if network == "tcp" {
		l, err := config.Listen(context.Background(), network, address)
		if err != nil {
			return "", err
		}
		go serveTCP(l)
		return owner(l)
	}
	c, err := config.ListenPacket(context.Background(), network, address)
	if err != nil {
		return "", err
	}
	go serveUDP(c)
	return owner(c)
}

func control(raw syscall.RawConn, f func(fd int) error) error {
	var failure error
	err := raw.Control(func(fd uintptr) { failure = f(int(fd)) })
	return errors.Join(err, failure)
}

// family returns the type of the peer's address.
func family(raw syscall.RawConn) (name string, err error) {
	err = control(raw, func(fd int) error {
		peer, err := syscall.Getpeername(fd)
		name = fmt.Sprintf("%T", peer)
		return err
	})
	return name, err
}

// serveTCP echoes the first bytes of each connection. It reads them as gRPC does, by a system call.
func serveTCP(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		raw, _ := c.(syscall.Conn).SyscallConn()
		go raw.Read(func(fd uintptr) bool {
			buffer := make([]byte, 100)
			n, err := syscall.Read(int(fd), buffer)
			if err == nil {
				c.Write(buffer[:n])
			}
			return err != syscall.EAGAIN
		})
	}
}

func serveUDP(c net.PacketConn) {
	buffer := make([]byte, 100)
	for {
		n, from, err := c.ReadFrom(buffer)
		if err != nil {
			return
		}
		c.WriteTo(buffer[:n], from)
	}
}

// sendSegments sends four datagrams by one call with UDP_SEGMENT, as QUIC does.
func sendSegments(c *net.UDPConn, address string) error {
	const udpSegment, size = 103, 100
	oob := make([]byte, syscall.CmsgSpace(2))
	header := (*syscall.Cmsghdr)(unsafe.Pointer(&oob[0]))
	header.Level, header.Type = syscall.IPPROTO_UDP, udpSegment
	header.SetLen(syscall.CmsgLen(2))
	binary.NativeEndian.PutUint16(oob[syscall.CmsgLen(0):], size)
	_, _, err := c.WriteMsgUDPAddrPort(make([]byte, 4*size), oob, netip.MustParseAddrPort(address))
	return err
}

// share opens a UDP socket with SO_REUSEPORT, which joins a group before it is bound.
func share(address, group, device string) (string, error) {
	const reusePort = 15
	config := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
		err := control(raw, func(fd int) error { return syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, reusePort, 1) })
		return errors.Join(err, join(raw, group, device))
	}}
	c, err := config.ListenPacket(context.Background(), "udp4", address)
	if err != nil {
		return "", err
	}
	return owner(c)
}

// join adds a socket to a group of IPv4.
func join(raw syscall.RawConn, group, device string) error {
	i, err := net.InterfaceByName(device)
	if err != nil {
		return err
	}
	request := syscall.IPMreqn{Multiaddr: netip.MustParseAddr(group).As4(), Ifindex: int32(i.Index)}
	return control(raw, func(fd int) error {
		return syscall.SetsockoptIPMreqn(fd, syscall.IPPROTO_IP, syscall.IP_ADD_MEMBERSHIP, &request)
	})
}

// setKey sets the TCP-MD5 key of a prefix, or removes it if the secret is empty.
func setKey(raw syscall.RawConn, peers, secret string) error {
	const md5SigExt, hasPrefix = 32, 1
	prefix := netip.MustParsePrefix(peers)
	var value [216]byte // struct tcp_md5sig
	value[128], value[129] = hasPrefix, byte(prefix.Bits())
	binary.NativeEndian.PutUint16(value[130:], uint16(copy(value[136:], secret)))
	return control(raw, func(fd int) error {
		if family, _ := syscall.GetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_DOMAIN); family == syscall.AF_INET {
			binary.NativeEndian.PutUint16(value[:], syscall.AF_INET)
			copy(value[4:], prefix.Addr().AsSlice())
		} else {
			ip := prefix.Addr().As16()
			binary.NativeEndian.PutUint16(value[:], syscall.AF_INET6)
			copy(value[8:], ip[:])
		}
		return syscall.SetsockoptString(fd, syscall.IPPROTO_TCP, md5SigExt, string(value[:]))
	})
}

// lookup returns what the hooks of package httptrace are told.
func lookup(name string) (result string, err error) {
	ctx := httptrace.WithClientTrace(context.Background(), &httptrace.ClientTrace{
		DNSStart: func(info httptrace.DNSStartInfo) { result = info.Host },
		DNSDone:  func(info httptrace.DNSDoneInfo) { result += fmt.Sprint(" ", info.Addrs) },
	})
	_, err = net.DefaultResolver.LookupIP(ctx, "ip4", name)
	return result, err
}

// records returns the port of a name's SRV record, its text, its mail server and its canonical name.
func records(name string) string {
	_, srvs, srvErr := net.LookupSRV("db", "tcp", name)
	texts, textErr := net.LookupTXT(name)
	mail, mailErr := net.LookupMX(name)
	canonical, aliasErr := net.LookupCNAME("alias-" + name)
	if srvErr != nil || textErr != nil || mailErr != nil || aliasErr != nil {
		return fmt.Sprint(srvErr, textErr, mailErr, aliasErr)
	}
	return fmt.Sprint(srvs[0].Port, " ", texts[0], " ", mail[0].Host, " ", canonical)
}

func interfaces() (string, error) {
	all, err := net.Interfaces()
	var names []string
	for _, i := range all {
		if i.Flags&net.FlagUp != 0 {
			names = append(names, i.Name)
		}
	}
	return strings.Join(names, " "), err
}

// enter moves the thread of the main goroutine into the network namespace of a file.
func enter(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	runtime.LockOSThread()
	setns := map[string]uintptr{"amd64": 308, "arm64": 268}[runtime.GOARCH]
	if _, _, errno := syscall.Syscall(setns, f.Fd(), syscall.CLONE_NEWNET, 0); errno != 0 {
		return errno
	}
	return nil
}
