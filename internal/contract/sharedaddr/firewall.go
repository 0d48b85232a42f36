package sharedaddr

import (
	"net/url"

	"github.com/ringtail-net/ringtail/hal"
)

// FirewallKey is the key by which an operator accepts that no firewall sees the host's packets. A
// driver opens a [Bypass] only with this key.
const FirewallKey = "ignore-firewall"

// Substitution tells the operator why a host has used the result of [Substitute].
const Substitution = "the host opens packet: instead of afxdp:, which would bypass the machine's firewall: " +
	"for AF_XDP, filter outside the machine and add the key " + FirewallKey

// Substitute returns the spec that a host opens instead of s, if s asks for a [Bypass] without
// [FirewallKey]. It drops the other keys of s, which tune AF_XDP.
//
// The choice doesn't depend on the machine's rules. Linux has too many places for a filter to
// find them all, and a Bypass couldn't obey a later rule without losing its connections.
func Substitute(s hal.Spec) (spec string, ok bool) {
	isBypass := s.Driver == "afxdp" && s.Text(Key, "") == Value
	// No host shares the addresses of another namespace, so there the driver's refusal stands.
	if !isBypass || s.Bool(FirewallKey, false) || s.Text("netns", "") != "" {
		return "", false
	}
	return "packet:" + url.PathEscape(s.Target) + "?" + Key + "=" + Value, true
}
