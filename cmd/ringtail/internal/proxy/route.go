package proxy

import (
	"fmt"
	"net"
	"regexp"
	"strconv"
	"strings"
)

// A Route leads from a port of one network to an address of the other.
type Route struct {
	Network string // "tcp" or "udp"
	Listen  string // "host:port"; an empty host is every address
	Target  string // "host:port"; a name is resolved by the target's network, each time

	// SendProxy is the version, 1 or 2, of the PROXY protocol by which the target gets the address of
	// the client. Zero: the target sees that of the proxy. AcceptProxy expects a header of either
	// version from each client, which is a load balancer, and refuses connections without one. Both
	// are for tcp only.
	SendProxy   int
	AcceptProxy bool
}

// ParseForward reads a route whose listener is the kernel's, in the form
//
//	[tcp/|udp/]LISTEN=TARGET[?OPTION&OPTION]
//
// where TARGET is host:port, and LISTEN host:port or a port alone, of 127.0.0.1.
// Port 0 listens at a free one. The options are send-proxy=1, send-proxy=2 and accept-proxy: see
// [Route]. The forms of ssh and docker are read too: a colon in place of the equals sign, and /tcp or
// /udp behind the target.
func ParseForward(text string) (Route, error) { return parseRoute(text, "127.0.0.1", "") }

// ParsePublish reads a route whose listener is the host's: as [ParseForward], but
// a port alone means every address of the host. TARGET may be a port alone, of 127.0.0.1.
func ParsePublish(text string) (Route, error) { return parseRoute(text, "", "127.0.0.1") }

// ParseListen reads the address of a listener on the kernel's side: host:port, or
// a port of 127.0.0.1.
func ParseListen(text string) (string, error) { return parseListen(text, "127.0.0.1") }

// The forms of ssh and docker. An endpoint is [HOST:]PORT.
const endpoint = `(?:(?:\[[^]]*\]|[^:=/]*):)?\d+`

var (
	protocolLast = regexp.MustCompile(`^([^/]*\d)/(tcp|udp)(\?.*)?$`)
	withColon    = regexp.MustCompile(`^(` + endpoint + `):(` + endpoint + `(?:\?.*)?)$`)
)

// parseRoute reads a route. listenHost and targetHost are the hosts of ports that stand alone.
func parseRoute(text, listenHost, targetHost string) (r Route, err error) {
	r.Network = "tcp"
	rest := protocolLast.ReplaceAllString(text, "$2/$1$3")
	if network, after, ok := strings.Cut(rest, "/"); ok {
		if network != "tcp" && network != "udp" {
			return Route{}, fmt.Errorf("route %q: %q is neither tcp nor udp", text, network)
		}
		r.Network, rest = network, after
	}
	from, to, ok := strings.Cut(withColon.ReplaceAllString(rest, "$1=$2"), "=")
	if !ok {
		return Route{}, fmt.Errorf("route %q: want LISTEN=TARGET, as in 8080=10.77.0.1:80 or udp/5353=10.77.0.1:53", text)
	}
	to, options, _ := strings.Cut(to, "?")
	if err := r.parseOptions(options); err != nil {
		return Route{}, fmt.Errorf("route %q: %w", text, err)
	}
	if r.Listen, err = parseListen(from, listenHost); err != nil {
		return Route{}, fmt.Errorf("route %q: %w", text, err)
	}
	if _, err := strconv.Atoi(to); err == nil && targetHost != "" {
		to = net.JoinHostPort(targetHost, to)
	}
	if r.Target, err = parseTarget(to); err != nil {
		return Route{}, fmt.Errorf("route %q: %w", text, err)
	}
	return r, nil
}

// parseOptions reads the options behind the question mark.
func (r *Route) parseOptions(text string) error {
	for option := range strings.SplitSeq(text, "&") {
		switch option {
		case "":
			continue
		case "send-proxy=1":
			r.SendProxy = 1
		case "send-proxy=2":
			r.SendProxy = 2
		case "accept-proxy":
			r.AcceptProxy = true
		default:
			return fmt.Errorf("unknown option %q; known: send-proxy=1, send-proxy=2, accept-proxy", option)
		}
		if r.Network != "tcp" {
			return fmt.Errorf("%s is for tcp only", option)
		}
	}
	return nil
}

func parseListen(text, host string) (string, error) {
	port := text
	if strings.Contains(text, ":") {
		h, p, err := net.SplitHostPort(text)
		if err != nil {
			return "", fmt.Errorf("%q: want a port or host:port, as in 8080, 127.0.0.1:8080 or [::1]:8080", text)
		}
		port = p
		if h != "" {
			host = h
		}
	}
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return "", fmt.Errorf("%q: the port must be a number from 0 to 65535", text)
	}
	return net.JoinHostPort(host, port), nil
}

func parseTarget(text string) (string, error) {
	host, port, err := net.SplitHostPort(text)
	if err != nil || host == "" {
		return "", fmt.Errorf("%q: want host:port, as in 10.77.0.1:80 or [fd00::1]:80", text)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return "", fmt.Errorf("%q: the port must be a number from 1 to 65535", text)
	}
	return net.JoinHostPort(host, port), nil
}

func (r Route) String() string {
	var options []string
	if r.SendProxy != 0 {
		options = append(options, "send-proxy="+strconv.Itoa(r.SendProxy))
	}
	if r.AcceptProxy {
		options = append(options, "accept-proxy")
	}
	text := r.Network + "/" + r.Listen + "=" + r.Target
	if len(options) > 0 {
		text += "?" + strings.Join(options, "&")
	}
	return text
}
