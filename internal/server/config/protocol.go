package config

import (
	"reflect"
)

// protocol is implemented by each field of Config that holds a protocol's settings. Declaring
// the field registers them.
type protocol interface {
	// endpoint is implemented by embedding Endpoint.
	endpoint() *Endpoint
	setDefaults()
	// settings returns the protocol's rows of the settings table. It does not read the
	// receiver.
	settings() []setting
	// check validates settings that depend on each other.
	check() error
}

// Endpoint says where a protocol listens.
type Endpoint struct {
	Listen string // without TLS; "" for none
	TLS    TLS
	// WebSocket has the further addresses of a Plugin. TLSListen uses the files of TLS.
	WebSocket struct{ Listen, TLSListen string }
	// Internal is Kafka's further listener, which has its own advertised address.
	Internal InternalListener
}

// InternalListener is a listener for the clients of an inner network, such as other containers.
type InternalListener struct {
	Listen string // "" for none
	TLS    bool   // with the files of Endpoint.TLS
}

// UsesTLS reports whether any of the listeners needs the files of TLS.
func (e *Endpoint) UsesTLS() bool {
	return e.TLS.Listen != "" || e.WebSocket.TLSListen != "" || e.Internal.Listen != "" && e.Internal.TLS
}

func (e *Endpoint) endpoint() *Endpoint { return e }

// TLS is a protocol's listener with TLS.
type TLS struct {
	Listen              string
	Cert, Key, ClientCA string
}

// protocols returns the fields of c that implement protocol, in the order of their declaration.
func (c *Config) protocols() (all []protocol) {
	for _, field := range reflect.ValueOf(c).Elem().Fields() {
		if p, ok := reflect.TypeAssert[protocol](field.Addr()); ok {
			all = append(all, p)
		}
	}
	return all
}

func protocolSettings() (all []setting) {
	for _, p := range new(Config).protocols() {
		all = append(all, p.settings()...)
	}
	return all
}

// ListenOn sets every protocol's plaintext listen address. Useful values are "", which disables
// those listeners, and an address with port 0.
func (c *Config) ListenOn(address string) {
	for _, p := range c.protocols() {
		p.endpoint().Listen = address
		if web, ok := p.(interface{ plugin() *Plugin }); ok {
			web.plugin().WebSocket.Listen = address
		}
	}
}
