package egress

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
)

// Through returns a function like DialContext that connects through an HTTP proxy, whose URL has a port.
// The proxy's address and the target must both pass the dialer's checks.
//
// The proxy is asked for the checked IP address, since it might resolve the name to another. Only a name
// that the allow list has is passed on, and only such a name need not be resolvable here.
func (d *Dialer) Through(proxy *url.URL) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		targets, loopback, err := d.targets(ctx, address)
		for _, target := range targets {
			if conn, err = d.DialContext(ctx, network, proxy.Host); err != nil {
				return nil, fmt.Errorf("connecting to the proxy: %w", err)
			}
			var tunnel net.Conn
			if at, _ := conn.RemoteAddr().(*net.TCPAddr); loopback && (at == nil || !at.IP.IsLoopback()) {
				err = fmt.Errorf("%w: %s would be the proxy's own machine", ErrRefused, address)
			} else {
				tunnel, err = openTunnel(ctx, conn, proxy, target)
				if err == nil {
					return tunnel, nil
				}
			}
			_ = conn.Close() // err says what has failed
		}
		return nil, err
	}
}

// targets returns the checked addresses to ask a proxy for, and whether one of them is a loopback address.
func (d *Dialer) targets(ctx context.Context, address string) (all []string, loopback bool, _ error) {
	host, portText, _ := net.SplitHostPort(address)
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil || host == "" {
		return nil, false, fmt.Errorf("%w: %q is not a TCP address of the form host:port", ErrRefused, address)
	}
	listed := d.Allow.hasName(host)
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil && !listed {
		return nil, false, fmt.Errorf("%w; to let the proxy resolve the name, list it in the setting %s", err, d.AllowSetting)
	}
	for _, ip := range ips {
		to := netip.AddrPortFrom(ip.Unmap(), uint16(port))
		if err := d.check(ctx, host, to); err != nil {
			return nil, false, err
		}
		all, loopback = append(all, to.String()), loopback || plain(ip).IsLoopback()
	}
	if listed {
		all = []string{address}
	}
	return all, loopback, nil
}

// openTunnel sends a CONNECT request. It is for protocols in which the client speaks first.
func openTunnel(ctx context.Context, conn net.Conn, proxy *url.URL, target string) (net.Conn, error) {
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	tunnel := conn
	if proxy.Scheme == "https" {
		tunnel = tls.Client(conn, &tls.Config{ServerName: proxy.Hostname(), MinVersion: tls.VersionTLS12})
	}
	request := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: target}, Host: target, Header: http.Header{}}
	if password, _ := proxy.User.Password(); proxy.User != nil {
		request.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(proxy.User.Username()+":"+password)))
	}
	if err := request.Write(tunnel); err != nil {
		return nil, fmt.Errorf("writing to the proxy: %w", err)
	}
	//nolint:bodyclose // the body is the tunnel
	response, err := http.ReadResponse(bufio.NewReader(io.LimitReader(tunnel, maxProxyAnswerBytes)), request)
	switch {
	case err != nil:
		return nil, fmt.Errorf("reading the proxy's answer: %w", errors.Join(ctx.Err(), err))
	case response.StatusCode/100 != 2:
		return nil, fmt.Errorf("the proxy answers %d %s to CONNECT %s", response.StatusCode, http.StatusText(response.StatusCode), target)
	case !stop():
		return nil, ctx.Err()
	}
	return tunnel, nil
}
