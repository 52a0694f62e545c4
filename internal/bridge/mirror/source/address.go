package source

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"sync/atomic"
)

// Address says where a source is and how to log in. It is stored as JSON, and holds secrets.
type Address struct {
	// Servers are the host:port pairs to connect to first.
	Servers []string `json:"servers"`
	// Cluster is the id that the source had when the mirror was defined, or "" to accept any.
	Cluster string `json:"cluster,omitempty"`
	// TLS is nil for plaintext.
	TLS *TLS `json:"tls,omitempty"`
	// Mechanism is the SASL mechanism, or "" for the source's plainest. There is no login if all three are "".
	Mechanism string `json:"mechanism,omitempty"`
	User      string `json:"user,omitempty"`
	Password  string `json:"password,omitempty"`
	// PasswordFrom is a reference to a secret, in place of Password. A source gets it resolved.
	PasswordFrom string `json:"password_from,omitempty"`
}

// MSKMechanism is the SASL mechanism of Amazon MSK's IAM.
const MSKMechanism = "AWS_MSK_IAM"

// Identity notices that an address leads to another cluster than before, as after a mistyped address or a new
// installation. The mirror would otherwise take all that this cluster lacks for deleted. Its methods may be
// called from any goroutine.
type Identity struct {
	// Expected is Address.Cluster.
	Expected string
	seen     atomic.Pointer[string]
}

// Check takes the cluster id of a response, and returns an error if it is not the expected one.
func (i *Identity) Check(id string) error {
	i.seen.Store(&id)
	if i.Expected == "" || id == i.Expected {
		return nil
	}
	return fmt.Errorf("the address leads to another cluster than the one that is being copied (its id is %.64q, not %.64q); "+
		"if that is the source after a restore, run 'polylog mirror create --replace'", id, i.Expected)
}

// Cluster implements Source.
func (i *Identity) Cluster() string { return *cmp.Or(i.seen.Load(), new(string)) }

// TLS holds PEM text, never the names of files: a mirror's tasks run on any node.
type TLS struct {
	// CA holds the certificate authorities to trust. If it is empty, the system's are trusted.
	CA string `json:"ca,omitempty"`
	// Cert and Key are the client's certificate, if it has one. A stored Key may be a reference to a secret.
	Cert string `json:"cert,omitempty"`
	Key  string `json:"key,omitempty"`
}

// Config returns the client's TLS settings, without a server name. It returns nil for a nil TLS.
func (t *TLS) Config() (*tls.Config, error) {
	if t == nil {
		return nil, nil
	}
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if t.CA != "" {
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM([]byte(t.CA)) {
			return nil, errors.New("the certificate authorities hold no certificate in PEM format")
		}
	}
	if t.Cert != "" || t.Key != "" {
		pair, err := tls.X509KeyPair([]byte(t.Cert), []byte(t.Key))
		if err != nil {
			return nil, fmt.Errorf("the client certificate and its key: %w", err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}
