package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"

	"github.com/polylog-mq/polylog/internal/lib/mismatch"
	"github.com/polylog-mq/polylog/internal/lib/osfs"
	"github.com/polylog-mq/polylog/internal/lib/syserr"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
)

// listener is an address that is bound.
type listener struct {
	net.Listener
	protocol  *protocol
	secured   *tls.Config // nil without TLS
	webSocket bool
	internal  bool
}

// Listening returns the addresses that are bound, in the order of the table of protocols.
func (s *Server) Listening() []ops.Listener {
	var all []ops.Listener
	for _, l := range s.listeners {
		title, hint := l.protocol.title, l.protocol.hint
		if l.webSocket {
			title, hint = title+" over WebSocket", "WebSocket, path "+l.protocol.webSocket(&s.opts.Config).Paths[0]
		}
		if l.internal {
			title += " (internal)"
		}
		all = append(all, ops.Listener{
			Protocol: l.protocol.name, Title: title, Hint: hint, WebSocket: l.webSocket, Internal: l.internal,
			Address: l.Addr().String(), TLS: l.secured != nil, Expires: listen.Expires(l.secured),
		})
	}
	return all
}

// listen binds the addresses. It runs before the data folder is recovered, so that a client
// that connects during recovery waits instead of being refused.
func (s *Server) listen(ctx context.Context) error {
	if errs := s.listenAll(ctx); len(errs) > 0 {
		return errs[0]
	}
	return nil
}

// listenAll binds every address that it can, and returns an error for each address that it
// cannot bind.
func (s *Server) listenAll(ctx context.Context) (errs []error) {
	settings := map[string]string{} // setting key by address
	bind := func(p *protocol, setting, address string, secured *tls.Config) {
		key := p.name + "." + setting
		err := s.bind(ctx, p, setting, address, secured)
		if err != nil && settings[address] != "" {
			err = &Refusal{
				Setting: key,
				Err:     fmt.Errorf("%s has the address %s too", settings[address], address),
				Way:     "give each listener a port of its own",
			}
		}
		settings[address] = key
		if err != nil {
			errs = append(errs, err)
		}
	}
	for _, p := range protocols() {
		at := p.endpoint(&s.opts.Config)
		bind(p, "listen", at.Listen, nil)
		bind(p, "websocket-listen", at.WebSocket.Listen, nil)
		if !at.Internal.TLS {
			bind(p, "internal-listen", at.Internal.Listen, nil)
		}
		if !at.UsesTLS() {
			continue
		}
		secured, err := listen.TLS(osfs.New(), listen.Files{
			Cert: at.TLS.Cert, Key: at.TLS.Key, ClientCA: at.TLS.ClientCA, Require: !p.optionalClientCert, Protocols: p.alpn,
		}, s.log.With("protocol", p.name))
		if err != nil {
			errs = append(errs, refuseTLS(p.name, err))
			continue
		}
		bind(p, "tls-listen", at.TLS.Listen, secured)
		bind(p, "websocket-tls-listen", at.WebSocket.TLSListen, secured)
		if at.Internal.TLS {
			bind(p, "internal-listen", at.Internal.Listen, secured)
		}
	}
	return errs
}

// bind listens on an address, unless the address is "".
func (s *Server) bind(ctx context.Context, p *protocol, setting, address string, secured *tls.Config) error {
	if address == "" {
		return nil
	}
	ls, err := bound(ctx, address)
	if address == p.optionalAddress && syserr.Is(err, syscall.EADDRINUSE) {
		// An upgrade that adds this listener must not keep the server from starting.
		s.log.Warn("a protocol is disabled because another program uses its default port",
			"protocol", p.name, "address", address, "choose another with", "--"+p.name+"-"+setting)
		return nil
	}
	if err != nil {
		return refuseListen(p.name+"."+setting, "--"+p.name+"-"+setting, address, err)
	}
	webSocket, internal := strings.HasPrefix(setting, "websocket-"), strings.HasPrefix(setting, "internal-")
	for _, l := range ls {
		l = s.screened(l, p, secured)
		if webSocket {
			web := p.webSocket(&s.opts.Config)
			web.LocalHosts, web.Screen = s.localHosts(), mismatch.NewScreen(mismatch.WebSocket, s.log.With("protocol", p.name))
			l = web.Listener(l)
		}
		s.listeners = append(s.listeners, listener{l, p, secured, webSocket, internal})
	}
	return nil
}

// screened returns l with TLS, if it has a configuration, and with the checks for clients of
// another protocol that crypto/tls and net/http lack. The other protocols check their own input.
func (s *Server) screened(l net.Listener, p *protocol, secured *tls.Config) net.Listener {
	log := s.log.With("protocol", p.name)
	if secured != nil {
		l = listen.Secure(mismatch.NewScreen(mismatch.TLS, log).Listener(l), secured)
	}
	switch screen := mismatch.NewScreen(mismatch.HTTP, log); {
	case !slices.Contains(p.alpn, "http/1.1"):
		return l
	case secured != nil:
		return screen.HTTPS(l)
	default:
		return screen.Listener(l)
	}
}

// bound listens on an address. For localhost it listens on 127.0.0.1 and, if available, ::1,
// because clients resolve the name differently and some try only one address.
func bound(ctx context.Context, address string) ([]net.Listener, error) {
	var lc net.ListenConfig
	host, port, err := net.SplitHostPort(address)
	if err != nil || host != "localhost" {
		l, err := lc.Listen(ctx, "tcp", address)
		return []net.Listener{l}, err
	}
	for range freePortTries {
		four, err := lc.Listen(ctx, "tcp4", net.JoinHostPort("127.0.0.1", port))
		if err != nil {
			return nil, err
		}
		_, taken, _ := net.SplitHostPort(four.Addr().String())
		six, err := lc.Listen(ctx, "tcp6", net.JoinHostPort("::1", taken))
		switch {
		case err == nil:
			return []net.Listener{four, six}, nil
		case !syserr.Is(err, syscall.EADDRINUSE):
			return []net.Listener{four}, nil // there is no IPv6
		}
		_ = four.Close()
		if port != "0" {
			return nil, err
		}
	}
	return nil, fmt.Errorf("no port is free on both 127.0.0.1 and ::1: %w", syscall.EADDRINUSE)
}

// of returns the listeners of a protocol.
func (s *Server) of(protocol string) (all []listener) {
	for _, l := range s.listeners {
		if l.protocol.name == protocol {
			all = append(all, l)
		}
	}
	return all
}

// accept runs serve on each listener of a protocol; an error takes down the server.
func (s *Server) accept(protocol string, serve func(listener) error) {
	for _, l := range s.of(protocol) {
		s.running.Go(func() {
			if err := serve(l); err != nil && !errors.Is(err, http.ErrServerClosed) {
				s.fail(fmt.Errorf("serving %s: %w", protocol, err))
			}
		})
	}
}

// closeListeners closes either the HTTP listeners or all the others.
func (s *Server) closeListeners(ofHTTP bool) {
	for _, l := range s.listeners {
		if (l.protocol.name == protocolHTTP) == ofHTTP {
			s.closing("a listener of "+l.protocol.name, l.Close())
		}
	}
}

// Address returns the address of the named protocol's TLS or plaintext listener. It returns ""
// if that listener is disabled, and the first address if the listener has two.
func (s *Server) Address(protocol string, secure bool) string {
	return s.address(protocol, secure, false)
}

// WebSocketAddress is Address for the protocol's WebSocket listeners.
func (s *Server) WebSocketAddress(protocol string, secure bool) string {
	return s.address(protocol, secure, true)
}

// InternalAddress is Address for the protocol's internal listener, with or without TLS.
func (s *Server) InternalAddress(protocol string) string {
	for _, l := range s.of(protocol) {
		if l.internal {
			return l.Addr().String()
		}
	}
	return ""
}

func (s *Server) address(protocol string, secure, webSocket bool) string {
	for _, l := range s.of(protocol) {
		if (l.secured != nil) == secure && l.webSocket == webSocket && !l.internal {
			return l.Addr().String()
		}
	}
	return ""
}
