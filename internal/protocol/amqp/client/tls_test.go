package client

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"net"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// vouching writes a self-signed certificate for good.example and its key to NAME.pem and
// NAME-key.pem.
func vouching(t *testing.T, fs vfs.FS, name string) tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		NotAfter:              time.Now().Add(time.Hour),
		DNSNames:              []string{"good.example"},
		IsCA:                  true,
		BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	for file, block := range map[string]*pem.Block{
		name + ".pem": {Type: "CERTIFICATE", Bytes: der}, name + "-key.pem": {Type: "PRIVATE KEY", Bytes: secret},
	} {
		f, err := fs.Create(file, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.Write(pem.EncodeToMemory(block)); err != nil {
			t.Fatal(err)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// The URI determines how the server is verified and which client certificate is presented.
func TestTLS(t *testing.T) {
	fs := vfs.NewMem()
	own := vouching(t, fs, "ca")
	vouching(t, fs, "other")
	l, err := net.Listen("tcp", "127.0.0.1:0") // a net.Pipe would block on a TLS alert
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for _, c := range []struct {
		uri          string
		taken, shows bool
	}{
		{"amqps://good.example?cacertfile=ca.pem", true, false},
		{"amqps://good.example?cacertfile=ca.pem&certfile=other.pem&keyfile=other-key.pem", true, true},
		{"amqps://good.example", false, false},
		{"amqps://good.example?cacertfile=other.pem", false, false},
		{"amqps://bad.example?cacertfile=ca.pem", false, false},
		{"amqps://bad.example?cacertfile=ca.pem&server_name_indication=good.example", true, false},
		{"amqps://bad.example?cacertfile=ca.pem&server_name_indication=disable", true, false},
		{"amqps://good.example?cacertfile=other.pem&server_name_indication=disable", false, false},
		{"amqps://bad.example?verify=verify_none", true, false},
	} {
		u, err := ParseURI(c.uri, "/")
		if err != nil {
			t.Fatal(err)
		}
		config, err := u.TLS.config(fs)
		if err != nil {
			t.Fatal(err)
		}
		ours, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		theirs, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		shown := make(chan int, 1)
		go func() {
			defer theirs.Close()
			server := tls.Server(theirs, &tls.Config{Certificates: []tls.Certificate{own}, ClientAuth: tls.RequestClientCert})
			_ = server.Handshake() // the test checks the client's result
			shown <- len(server.ConnectionState().PeerCertificates)
		}()
		err = tls.Client(ours, config).Handshake()
		ours.Close()
		if n := <-shown; (err == nil) != c.taken || (n > 0) != c.shows {
			t.Errorf("%s: %v, %d certificates shown", c.uri, err, n)
		}
	}
	for _, uri := range []string{"amqps://h?cacertfile=none.pem", "amqps://h?certfile=ca.pem&keyfile=other-key.pem"} {
		u, err := ParseURI(uri, "/")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := u.TLS.config(fs); err == nil {
			t.Errorf("%s: the files are taken", uri)
		}
	}
}
