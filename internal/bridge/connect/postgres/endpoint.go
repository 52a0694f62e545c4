package postgres

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/lib/egress"
)

const (
	connectTimeout = 10 * time.Second
	// MaxMessageBytes bounds a message from the database, and so the size of one row as text.
	MaxMessageBytes = 64 << 20
)

// SSLModes are the values of Endpoint.SSLMode, with the meanings that libpq gives them.
var SSLModes = []string{"disable", "allow", "prefer", "require", "verify-ca", "verify-full"}

// Endpoint is a database and a login.
type Endpoint struct {
	Host                     string
	Port                     uint16
	Database, User, Password string
	SSLMode                  string
	// RootCert, Cert and Key name files, and may be empty.
	RootCert, Cert, Key string
}

// template is the driver's configuration without anything from the environment. The driver accepts
// only a configuration that it has parsed, and fills each keyword that is not given from a variable.
var template = sync.OnceValues(func() (*pgconn.Config, error) {
	// No keyword overrides this variable.
	if service, set := os.LookupEnv("PGSERVICE"); set {
		_ = os.Unsetenv("PGSERVICE")
		defer func() { _ = os.Setenv("PGSERVICE", service) }()
	}
	return pgconn.ParseConfig("host=localhost port=5432 user=none password=none dbname=none connect_timeout=0 sslmode=disable " +
		"sslcert='' sslkey='' sslrootcert='' sslpassword='' sslcertmode=allow sslsni=1 sslnegotiation=postgres target_session_attrs=any " +
		"min_protocol_version=3.0 max_protocol_version=3.0 channel_binding=prefer require_auth=''")
})

// Connect opens a connection with the given run-time parameters. Its session writes dates in ISO
// format and in UTC. A failure to connect or to log in is temporary, unless the address is forbidden.
func (e *Endpoint) Connect(ctx context.Context, host *plugin.Host, parameters map[string]string) (*Conn, error) {
	base, err := template()
	if err != nil {
		return nil, fmt.Errorf("configure the PostgreSQL driver: %w", err)
	}
	config := base.Copy()
	config.Host, config.Port, config.Database, config.User, config.Password = e.Host, e.Port, e.Database, e.User, e.Password
	config.MaxProtocolMessageBodyLen = MaxMessageBytes
	config.RuntimeParams = map[string]string{
		"client_encoding":             "UTF8",
		"DateStyle":                   "ISO",
		"TimeZone":                    "UTC",
		"standard_conforming_strings": "on",
	}
	maps.Copy(config.RuntimeParams, parameters)
	// The host's dialer resolves the name, so that it checks the address that it connects to.
	address := net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port)))
	config.LookupFunc = func(_ context.Context, name string) ([]string, error) { return []string{name}, nil }
	config.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) { return host.Dial(ctx, "tcp", address) }
	attempts, err := e.attempts(host)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	var first error
	for _, config.TLSConfig = range attempts {
		conn, err := pgconn.ConnectConfig(ctx, config.Copy())
		if err == nil {
			return &Conn{conn}, nil
		}
		// The server's own answer says more than a failure to agree on TLS.
		if first == nil || Code(first) == "" {
			first = err
		}
	}
	if answer, ok := errors.AsType[*pgconn.PgError](first); ok {
		first = answer
	} else if dialing, ok := errors.AsType[*net.OpError](first); ok {
		first = dialing.Err
	}
	err = fmt.Errorf("connect to PostgreSQL at %s: %w", address, first)
	if errors.Is(err, egress.ErrRefused) {
		return nil, err
	}
	return nil, plugin.Temporary(err)
}

// attempts returns the TLS configurations to try, in order. nil stands for plain text.
func (e *Endpoint) attempts(host *plugin.Host) ([]*tls.Config, error) {
	if e.SSLMode == "disable" {
		return []*tls.Config{nil}, nil
	}
	config := &tls.Config{ServerName: e.Host, InsecureSkipVerify: e.SSLMode != "verify-full"} //nolint:gosec // the user chose the mode
	if e.RootCert != "" {
		text, err := host.ReadFile(e.RootCert)
		if err != nil {
			return nil, fmt.Errorf("read the root certificate: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(text) {
			return nil, errors.New("the root certificate's file holds no certificate in PEM format")
		}
	}
	if e.SSLMode == "verify-ca" || e.SSLMode == "require" && e.RootCert != "" {
		config.VerifyConnection = func(state tls.ConnectionState) error { return verifyChain(state.PeerCertificates, config.RootCAs) }
	}
	if e.Cert != "" || e.Key != "" {
		pair, err := e.clientCertificate(host)
		if err != nil {
			return nil, fmt.Errorf("read the client certificate and its key: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	switch e.SSLMode {
	case "allow":
		return []*tls.Config{nil, config}, nil
	case "prefer":
		return []*tls.Config{config, nil}, nil
	}
	return []*tls.Config{config}, nil
}

// verifyChain verifies a server's certificate, whatever name it has.
func verifyChain(chain []*x509.Certificate, roots *x509.CertPool) error {
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, c := range chain[1:] {
		options.Intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(options)
	return err
}

func (e *Endpoint) clientCertificate(host *plugin.Host) (tls.Certificate, error) {
	cert, certErr := host.ReadFile(e.Cert)
	key, keyErr := host.ReadFile(e.Key)
	if err := errors.Join(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	if block, _ := pem.Decode(key); block == nil { // the JDBC driver takes keys in DER format
		key = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
	}
	return tls.X509KeyPair(cert, key)
}
