package egress

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// AllowList limits the hosts that may be called. The zero value allows all. It is immutable.
type AllowList struct {
	names    []string // in lower case; one that starts with a dot is a suffix
	networks []netip.Prefix
}

// ParseAllowList reads a comma-separated list of host names, patterns like *.example.com, IP
// addresses and networks like 10.0.0.0/8. An empty text allows all hosts.
func ParseAllowList(text string) (list AllowList, err error) {
	if strings.TrimSpace(text) == "" {
		return list, nil
	}
	for entry := range strings.SplitSeq(text, ",") {
		entry = strings.TrimSpace(entry)
		if network, err := netip.ParsePrefix(entry); err == nil {
			list.networks = append(list.networks, network.Masked())
			continue
		}
		if ip, err := netip.ParseAddr(entry); err == nil {
			ip = plain(ip)
			list.networks = append(list.networks, netip.PrefixFrom(ip, ip.BitLen()))
			continue
		}
		domain, wildcard := strings.CutPrefix(canonicalName(entry), "*.")
		if domain == "" || domain[0] == '.' || strings.ContainsAny(domain, ":/*[]@ ") {
			return AllowList{}, fmt.Errorf("%q is not a host name, a pattern like *.example.com, an IP address or a network like 10.0.0.0/8", entry)
		}
		if wildcard {
			domain = "." + domain
		}
		list.names = append(list.names, domain)
	}
	return list, nil
}

// allows reports whether the list has the host's name, or the address that it resolved to.
func (l AllowList) allows(host string, ip netip.Addr) bool {
	if len(l.names) == 0 && len(l.networks) == 0 {
		return true
	}
	return slices.ContainsFunc(l.networks, func(n netip.Prefix) bool { return n.Contains(ip) }) || l.hasName(host)
}

// hasName reports whether one of the list's names or patterns matches a host.
func (l AllowList) hasName(host string) bool {
	host = canonicalName(host)
	return slices.ContainsFunc(l.names, func(name string) bool { return name == host || name[0] == '.' && strings.HasSuffix(host, name) })
}

func canonicalName(host string) string { return strings.ToLower(strings.TrimSuffix(host, ".")) }
