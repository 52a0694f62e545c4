package listen

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// Caller returns the anonymous sender of an HTTP request. The sender is treated as local only
// if the request comes from a loopback address, has no forwarding headers, and names a local
// host. The Host header must be localhost, a loopback address, one of localHosts, or empty
// (browsers never leave it empty). These checks exclude DNS rebinding and requests forwarded by
// a local proxy.
func Caller(r *http.Request, localHosts ...string) access.Principal {
	who := Peer(r.RemoteAddr)
	if !who.Loopback {
		return who
	}
	switch host := (&url.URL{Host: r.Host}).Hostname(); {
	case r.Header.Get("X-Forwarded-For") != "" || r.Header.Get("Forwarded") != "":
		who.NotLocal = "a request that a proxy has forwarded (X-Forwarded-For, Forwarded) does not count as local"
	case !isLocalHost(host, localHosts):
		who.NotLocal = fmt.Sprintf("a request for the host %q does not count as local, because a web page could have sent it "+
			"(DNS rebinding); use localhost, or add the name to the setting local-hosts", host)
	}
	who.Loopback = who.NotLocal == ""
	return who
}

// Peer returns the anonymous client at an address, given as ip:port.
func Peer(address string) access.Principal {
	remote, err := netip.ParseAddrPort(address)
	if err != nil {
		return access.Principal{}
	}
	ip := remote.Addr().Unmap()
	return access.Principal{Host: ip.String(), Loopback: ip.IsLoopback()}
}

// AsRemote returns a client without the privileges of this machine, for the setting require-login. It then needs a
// login, and cannot log in as guest. A TCP proxy leaves no sign by which its clients could be told from local ones.
func AsRemote(who access.Principal) access.Principal {
	if who.Loopback || who.NotLocal != "" {
		who.Loopback, who.NotLocal = false, "with the setting require-login no client counts as local"
	}
	return who
}

func isLocalHost(host string, localHosts []string) bool {
	is := func(name string) bool { return strings.EqualFold(host, name) }
	ip, err := netip.ParseAddr(host)
	return host == "" || is("localhost") || err == nil && ip.Unmap().IsLoopback() || slices.ContainsFunc(localHosts, is)
}
