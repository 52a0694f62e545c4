package peer

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"
)

// TLS is a self-signed certificate for localhost, which any number of servers can share.
type TLS struct {
	Client *tls.Config
	pem    []byte // the key and the certificate
}

// NewTLS creates a certificate.
func NewTLS() (*TLS, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("create a key: %w", err)
	}
	const name = "localhost"
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, DNSNames: []string{name}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now(), NotAfter: time.Now().Add(24 * time.Hour),
	}
	der, errCert := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	secret, errKey := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(errCert, errKey); err != nil {
		return nil, fmt.Errorf("create a certificate: %w", err)
	}
	t := &TLS{
		Client: &tls.Config{ServerName: name, RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13},
		pem: append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}),
			pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...),
	}
	t.Client.RootCAs.AppendCertsFromPEM(t.pem)
	return t, nil
}

// save writes the key and the certificate into one file in dir.
func (t *TLS) save(dir string) (file string, err error) {
	file = filepath.Join(dir, "server.pem")
	if err := os.WriteFile(file, t.pem, 0o600); err != nil {
		return "", fmt.Errorf("save the certificate: %w", err)
	}
	return file, nil
}
