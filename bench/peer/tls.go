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
	"os"
	"path/filepath"
	"time"
)

// TLS holds the settings of a Kafka TLS listener and of its clients.
type TLS struct {
	Addr   string // a free address for the listener
	File   string // PEM, with the key and its self-signed certificate
	Client *tls.Config
}

// NewTLS writes a certificate into dir.
func NewTLS(dir string) (*TLS, error) {
	addr, errPort := freePort()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err := errors.Join(errPort, err); err != nil {
		return nil, err
	}
	const name = "localhost"
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, DNSNames: []string{name}, NotBefore: time.Now(), NotAfter: time.Now().Add(24 * time.Hour)}
	der, errCert := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	secret, errKey := x509.MarshalPKCS8PrivateKey(key)
	text := append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	t := &TLS{addr, filepath.Join(dir, "server.pem"), &tls.Config{ServerName: name, RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13}}
	t.Client.RootCAs.AppendCertsFromPEM(text)
	if err := errors.Join(errCert, errKey, os.WriteFile(t.File, text, 0o600)); err != nil {
		return nil, fmt.Errorf("create a certificate: %w", err)
	}
	return t, nil
}
