package transport

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// Token is an invitation in the form that the operator passes to the joining node.
type Token struct {
	Cluster [16]byte
	// Authority is the hash of the authority's certificate, with which the joining node
	// verifies that it has reached the inviting cluster.
	Authority [32]byte
	Secret    [32]byte
	// Addresses lists the nodes that the joining node can ask for admission.
	Addresses []string
}

const (
	tokenPrefix  = "polylog1-"
	maxToken     = 16 << 10
	maxAddresses = 64
)

// ErrToken reports a malformed token.
var ErrToken = errors.New("this is not an invitation, or a part of it is missing")

// Hash returns the hash of the secret, which is what the cluster remembers.
func (t *Token) Hash() [32]byte { return sha256.Sum256(t.Secret[:]) }

// String returns the token's text, which ParseToken reads. It is a secret.
func (t *Token) String() string {
	b := append(append(append([]byte{}, t.Cluster[:]...), t.Authority[:]...), t.Secret[:]...)
	b = codec.AppendUvarint(b, uint(len(t.Addresses)))
	for _, a := range t.Addresses {
		b = codec.AppendBytes(b, a)
	}
	sum := sha256.Sum256(b) // tells a truncated token from a wrong one
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(append(b, sum[:4]...))
}

// ParseToken parses a token's text. It returns ErrToken if the text is malformed.
func ParseToken(text string) (*Token, error) {
	encoded, ok := strings.CutPrefix(strings.TrimSpace(text), tokenPrefix)
	if !ok || len(encoded) > maxToken {
		return nil, ErrToken
	}
	b, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || len(b) < 4 {
		return nil, ErrToken
	}
	b, given := b[:len(b)-4], b[len(b)-4:]
	if sum := sha256.Sum256(b); string(sum[:4]) != string(given) {
		return nil, ErrToken
	}
	t, r := &Token{}, codec.NewReader(b)
	for _, field := range [][]byte{t.Cluster[:], t.Authority[:], t.Secret[:]} {
		for i := range field {
			field[i] = r.Byte()
		}
	}
	for range r.Count(maxAddresses, 1) {
		t.Addresses = append(t.Addresses, r.String(maxToken))
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrToken, err)
	}
	return t, nil
}
