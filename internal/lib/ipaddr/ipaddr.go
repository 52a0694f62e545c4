// Package ipaddr compares IP addresses that are given as text. It only parses, so state machines,
// which may not import the net packages, can use it.
package ipaddr

import "net/netip"

// Canonical returns the shortest form of an IP address, with an IPv4-mapped address as IPv4. For
// any other text it returns that text and false.
func Canonical(text string) (address string, ok bool) {
	ip, err := netip.ParseAddr(text)
	if err != nil {
		return text, false
	}
	return ip.Unmap().String(), true
}
