// Package pki is a certificate authority for tests. Its certificates are valid for 127.0.0.1,
// as a server and as a client.
package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"time"
)

// Authority keeps its PEM files in one folder.
type Authority struct {
	dir  string
	root tls.Certificate
}

// New makes an authority with the files "ca", "server" and "server-key" in dir.
func New(dir string) (a *Authority, err error) {
	a = &Authority{dir: dir}
	a.root, err = a.sign("ca", &x509.Certificate{
		Subject: pkix.Name{CommonName: "authority"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	})
	if err == nil {
		_, err = a.Issue("server", "server")
	}
	return a, err
}

// Issue creates a certificate for a common name. It overwrites the named file with the
// certificate, and then the file with the suffix "-key" with the private key. Neither write is
// atomic.
func (a *Authority) Issue(name, file string) (tls.Certificate, error) {
	return a.sign(file, &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	})
}

// IssueFor is Issue for a server with the given DNS names.
func (a *Authority) IssueFor(file string, names ...string) (tls.Certificate, error) {
	return a.sign(file, &x509.Certificate{DNSNames: names, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}})
}

func (a *Authority) sign(file string, template *x509.Certificate) (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(2, 0, 0)
	signer := a.root
	if template.IsCA {
		signer = tls.Certificate{Leaf: template, PrivateKey: key}
	}
	der, errCert := x509.CreateCertificate(rand.Reader, template, signer.Leaf, &key.PublicKey, signer.PrivateKey)
	secret, errKey := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(errCert, errKey, a.write(file, "CERTIFICATE", der), a.write(file+"-key", "PRIVATE KEY", secret)); err != nil {
		return tls.Certificate{}, err
	}
	return tls.LoadX509KeyPair(a.Path(file), a.Path(file+"-key"))
}

func (a *Authority) write(file, kind string, b []byte) error {
	return os.WriteFile(a.Path(file), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: b}), 0o600)
}

// Path returns the path of one of the files.
func (a *Authority) Path(file string) string { return filepath.Join(a.dir, file) }

// Client returns the configuration of a client that trusts the authority.
func (a *Authority) Client(own ...tls.Certificate) *tls.Config {
	roots := x509.NewCertPool()
	roots.AddCert(a.root.Leaf)
	return &tls.Config{RootCAs: roots, Certificates: own, MinVersion: tls.VersionTLS12}
}

// Flags returns the server's flags for a protocol's TLS listener on a free port.
func (a *Authority) Flags(protocol string, clientCertificates bool) []string {
	prefix := "--" + protocol + "-tls-"
	flags := []string{prefix + "listen=127.0.0.1:0", prefix + "cert=" + a.Path("server"), prefix + "key=" + a.Path("server-key")}
	if clientCertificates {
		flags = append(flags, prefix+"client-ca="+a.Path("ca"))
	}
	return flags
}
