package transport

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/big"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// ever is the certificates' expiry: the latest time that X.509 can express.
var ever = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)

var errStranger = errors.New("the certificate is not of this cluster")

// NewKey makes the key of a node or an authority, as PKCS #8.
func NewKey(random io.Reader) ([]byte, error) {
	seed := make([]byte, ed25519.SeedSize)
	if _, err := io.ReadFull(random, seed); err != nil {
		return nil, fmt.Errorf("drawing a key: %w", err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(ed25519.NewKeyFromSeed(seed))
	if err != nil {
		return nil, fmt.Errorf("encoding a key: %w", err)
	}
	return key, nil
}

// parseKey reads a key of NewKey.
func parseKey(der []byte) (ed25519.PrivateKey, error) {
	parsed, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, fmt.Errorf("reading a key: %w", err)
	}
	key, ok := parsed.(ed25519.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("reading a key: it is a %T", parsed)
	}
	return key, nil
}

// PublicKey returns the public half of a key of NewKey.
func PublicKey(der []byte) ([]byte, error) {
	key, err := parseKey(der)
	if err != nil {
		return nil, err
	}
	return key[ed25519.SeedSize:], nil
}

// NewAuthority makes the authority of a new cluster.
func NewAuthority(cluster [16]byte, random io.Reader) (a member.Authority, err error) {
	if a.Key, err = NewKey(random); err != nil {
		return a, err
	}
	key, err := parseKey(a.Key)
	if err != nil {
		return a, err
	}
	t := template(0, cluster)
	t.IsCA, t.BasicConstraintsValid, t.KeyUsage = true, true, x509.KeyUsageCertSign
	if a.Certificate, err = x509.CreateCertificate(random, t, t, key.Public(), key); err != nil {
		return a, fmt.Errorf("making the cluster's authority: %w", err)
	}
	return a, nil
}

// Vouch issues a node's certificate. recovery identifies the cluster's latest recovery, "" if
// there was none; see split.go.
func Vouch(a member.Authority, cluster [16]byte, recovery string, node record.NodeID, public []byte) ([]byte, error) {
	key, err := parseKey(a.Key)
	if err != nil {
		return nil, err
	}
	parent, err := x509.ParseCertificate(a.Certificate)
	if err != nil {
		return nil, fmt.Errorf("reading the authority's certificate: %w", err)
	}
	if len(public) != ed25519.PublicKeySize {
		return nil, fmt.Errorf("a public key of %d bytes", len(public))
	}
	t := template(node, cluster)
	t.Subject.SerialNumber = recovery
	certificate, err := x509.CreateCertificate(rand.Reader, t, parent, ed25519.PublicKey(public), key)
	if err != nil {
		return nil, fmt.Errorf("making the certificate of node %d: %w", node, err)
	}
	return certificate, nil
}

// template returns a certificate whose serial number is the node's id. The authority
// (node 0) gets a serial outside the range of ids.
func template(node record.NodeID, cluster [16]byte) *x509.Certificate {
	serial := new(big.Int).SetUint64(uint64(node))
	if node == 0 {
		serial = new(big.Int).Lsh(big.NewInt(1), 64)
	}
	return &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: "polylog " + hex.EncodeToString(cluster[:])},
		NotBefore: time.Unix(0, 0), NotAfter: ever, KeyUsage: x509.KeyUsageDigitalSignature,
	}
}

// subject is the node that a certificate describes.
type subject struct {
	node     record.NodeID
	key      []byte // public
	recovery string
}

// vouched verifies that the authority signed a certificate, and returns its subject.
func vouched(authority []byte, certs []*x509.Certificate) (subject, error) {
	if len(certs) == 0 {
		return subject{}, errStranger
	}
	parent, err := x509.ParseCertificate(authority)
	if err != nil {
		return subject{}, fmt.Errorf("reading the authority's certificate: %w", err)
	}
	leaf := certs[0]
	if err := leaf.CheckSignatureFrom(parent); err != nil || !leaf.SerialNumber.IsUint64() {
		return subject{}, errStranger
	}
	public, ok := leaf.PublicKey.(ed25519.PublicKey)
	if !ok {
		return subject{}, errStranger
	}
	return subject{record.NodeID(leaf.SerialNumber.Uint64()), public, leaf.Subject.SerialNumber}, nil
}

// ownCertificate returns the certificate that a node presents. Until the authority has
// issued one it is self-signed, and proves only that the node has the key.
func ownCertificate(key, certificate, authority []byte) (tls.Certificate, error) {
	private, err := parseKey(key)
	if err != nil {
		return tls.Certificate{}, err
	}
	chain := [][]byte{certificate, authority} // a joining node has only the authority's hash
	if len(certificate) == 0 {
		t := template(0, [16]byte{})
		own, err := x509.CreateCertificate(rand.Reader, t, t, private.Public(), private)
		if err != nil {
			return tls.Certificate{}, fmt.Errorf("making a certificate: %w", err)
		}
		chain = [][]byte{own}
	}
	return tls.Certificate{Certificate: chain, PrivateKey: private}, nil
}

// shownKey returns the public key in the peer's certificate, without verifying the issuer.
func shownKey(certs []*x509.Certificate) ([]byte, error) {
	if len(certs) > 0 {
		if public, ok := certs[0].PublicKey.(ed25519.PublicKey); ok {
			return bytes.Clone(public), nil
		}
	}
	return nil, errStranger
}
