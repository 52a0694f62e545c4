package client

import (
	"crypto/tls"
	"crypto/x509"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/protocol/listen"
)

// config builds a tls.Config from the certificate and key files.
func (t *TLS) config(fs vfs.FS) (*tls.Config, error) {
	//nolint:gosec // who sets it wants it
	config := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: t.ServerName, InsecureSkipVerify: t.Unverified}
	var err error
	if t.CACert != "" {
		if config.RootCAs, err = listen.Authorities(fs, t.CACert); err != nil {
			return nil, err
		}
	}
	if t.Cert != "" {
		pair, err := listen.Pair(fs, t.Cert, t.Key)
		if err != nil {
			return nil, err
		}
		config.Certificates = []tls.Certificate{pair}
	}
	if t.ServerName == "" && !t.Unverified {
		// crypto/tls cannot verify the chain without also verifying the host name, so turn its
		// verification off and check the chain separately.
		config.InsecureSkipVerify = true
		config.VerifyConnection = func(s tls.ConnectionState) error { return verifyChain(s.PeerCertificates, config.RootCAs) }
	}
	return config, nil
}

// verifyChain verifies a certificate chain without checking the host name.
func verifyChain(chain []*x509.Certificate, authorities *x509.CertPool) error {
	o := x509.VerifyOptions{Roots: authorities, Intermediates: x509.NewCertPool()}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(o)
	return err
}
