package client

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// URI is an AMQP URI in RabbitMQ's form:
// amqp://user:password@host:port/vhost?heartbeat=5. Without a host it means the local
// server.
type URI struct {
	// Host and Port are "" if the URI names no host.
	Host, Port string
	Vhost      string
	// User and Password are "guest" if the URI names a host and no user, and empty if it names
	// neither.
	User, Password string
	// PasswordIsReference means that Password only says where the password is kept. ParseURI never
	// sets it, and the caller resolves it before connecting.
	PasswordIsReference bool
	// Mechanisms are the SASL mechanisms in order of preference.
	Mechanisms []string
	// Heartbeat is the heartbeat interval; 0 disables heartbeats.
	Heartbeat time.Duration
	// Timeout bounds connecting and logging in.
	Timeout time.Duration
	// TLS is nil without TLS.
	TLS *TLS

	plain string
}

// TLS says how a connection is secured. The files are in PEM.
type TLS struct {
	// CACert holds the trusted CAs; "" means the system's.
	CACert string
	// Cert and Key are the optional client certificate and its key.
	Cert, Key string
	// Unverified disables verification of the server's certificate.
	Unverified bool
	// ServerName is the name that the certificate must match; "" verifies only the
	// chain.
	ServerName string
}

// String returns the URI for display, without credentials and query.
func (u *URI) String() string { return u.plain }

// Local reports whether the URI refers to the local server.
func (u *URI) Local() bool { return u.Host == "" }

// ParseURI parses a URI. The given vhost applies if the URI names none. Errors contain no
// secrets.
func ParseURI(text, vhost string) (*URI, error) {
	p, err := url.Parse(text)
	if err != nil {
		return nil, errors.New("it cannot be read as a URI") // url.Parse's error would quote the URI, password included
	}
	scheme := strings.ToLower(p.Scheme)
	if scheme != "amqp" && scheme != "amqps" {
		return nil, fmt.Errorf("its scheme is '%s', not amqp or amqps", p.Scheme)
	}
	u := &URI{
		Host: p.Hostname(), Port: p.Port(), Vhost: vhost, Mechanisms: []string{plain, amqplain},
		Heartbeat: defaultHeartbeat, Timeout: defaultTimeout, plain: p.Scheme + "://" + p.Host + p.EscapedPath(),
	}
	if path := p.EscapedPath(); path != "" {
		u.Vhost, err = url.PathUnescape(path[1:])
		if err != nil || strings.Contains(path[1:], "/") {
			return nil, fmt.Errorf("'%s' is not a vhost: a slash in its name is %%2F", path[1:])
		}
	}
	if p.User != nil {
		u.User = p.User.Username()
		u.Password, _ = p.User.Password()
	}
	switch {
	case u.Host == "" && (u.Port != "" || scheme == "amqps"):
		return nil, errors.New("it has no host")
	case u.Host == "":
	case u.Port == "" && scheme == "amqps":
		u.Port = "5671"
	case u.Port == "":
		u.Port = "5672"
	}
	if u.Host != "" && p.User == nil {
		u.User, u.Password = "guest", "guest"
	}
	query, err := url.ParseQuery(p.RawQuery)
	if err != nil {
		return nil, errors.New("its query string is malformed")
	}
	return u, errors.Join(u.ask(query), u.secure(scheme, query))
}

// ask applies the connection options in the query.
func (u *URI) ask(query url.Values) error {
	for _, n := range []struct {
		name string
		unit time.Duration
		to   *time.Duration
	}{
		{"heartbeat", time.Second, &u.Heartbeat},
		{"connection_timeout", time.Millisecond, &u.Timeout},
		{"frame_max", 0, new(time.Duration)},
		{"channel_max", 0, new(time.Duration)}, // these two are validated but ignored
	} {
		text := query.Get(n.name)
		if text == "" {
			continue
		}
		v, err := strconv.ParseUint(text, 10, 31)
		if err != nil {
			return fmt.Errorf("%s is '%s', not a whole number", n.name, text)
		}
		*n.to = time.Duration(v) * n.unit
	}
	u.Heartbeat = min(u.Heartbeat, maxHeartbeat*time.Second)
	if asked := query["auth_mechanism"]; asked != nil {
		u.Mechanisms = nil
		for _, name := range asked {
			name = strings.ToUpper(name)
			if !slices.Contains([]string{plain, amqplain, external}, name) {
				return fmt.Errorf("auth_mechanism is '%s', not plain, amqplain or external", name)
			}
			u.Mechanisms = append(u.Mechanisms, name)
		}
	}
	return nil
}

// maxHeartbeat is the longest heartbeat interval that AMQP can encode, in seconds.
const maxHeartbeat = 1<<16 - 1

// secure applies the TLS options in the query.
func (u *URI) secure(scheme string, query url.Values) error {
	if scheme != "amqps" {
		return nil
	}
	u.TLS = &TLS{CACert: query.Get("cacertfile"), Cert: query.Get("certfile"), Key: query.Get("keyfile"), ServerName: u.Host}
	switch name := query.Get("server_name_indication"); name {
	case "":
	case "disable":
		u.TLS.ServerName = ""
	default:
		u.TLS.ServerName = name
	}
	switch verify := query.Get("verify"); verify {
	case "", "verify_peer":
	case "verify_none":
		u.TLS.Unverified = true
	default:
		return fmt.Errorf("verify is '%s', not verify_peer or verify_none", verify)
	}
	if (u.TLS.Cert == "") != (u.TLS.Key == "") {
		return errors.New("certfile and keyfile must both be set")
	}
	return nil
}

func (u *URI) address() string { return net.JoinHostPort(u.Host, u.Port) }

// Login returns the URI's login with the given connection name.
func (u *URI) Login(name string) *Login {
	return &Login{Vhost: u.Vhost, User: u.User, Password: u.Password, Mechanisms: u.Mechanisms, Name: name, Heartbeat: u.Heartbeat}
}
