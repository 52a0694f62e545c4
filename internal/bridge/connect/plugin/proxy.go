package plugin

import (
	"context"
	"net"
	"net/url"
	"strconv"
)

// Dial connects to a TCP address.
type Dial = func(ctx context.Context, network, address string) (net.Conn, error)

// Proxied returns the host's Dial, or one that uses the proxy with the given URL if that is not empty. A user
// replaces the URL's login. The error is a Problem of the setting.
func (h *Host) Proxied(setting, proxy, user, password string) (Dial, error) {
	if proxy == "" {
		return h.Dial, nil
	}
	u, err := url.Parse(proxy)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.Port() == "" {
		return nil, Invalid(setting, "must name a proxy such as http://proxy:3128, with its port")
	}
	if user != "" {
		u.User = url.UserPassword(user, password)
	}
	return h.Through(u), nil
}

// ProxyURL returns the URL of a proxy that two settings give as host and port, or "" without a host.
func ProxyURL(host string, port int64) string {
	if host == "" {
		return ""
	}
	return "http://" + net.JoinHostPort(host, strconv.FormatInt(port, 10))
}
