package access

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"fmt"
	"hash"
)

// Mechanism is a SCRAM mechanism (RFC 5802, RFC 7677). The numbers are Kafka's and are stored
// in the log.
type Mechanism uint8

// The mechanisms.
const (
	ScramSHA256 Mechanism = iota + 1
	ScramSHA512
)

// String returns the name that SASL has for the mechanism.
func (m Mechanism) String() string {
	switch m {
	case ScramSHA256:
		return "SCRAM-SHA-256"
	case ScramSHA512:
		return "SCRAM-SHA-512"
	}
	return fmt.Sprintf("mechanism(%d)", uint8(m))
}

func (m Mechanism) hash() func() hash.Hash {
	if m == ScramSHA512 {
		return sha512.New
	}
	return sha256.New
}

// size returns the length of the mechanism's keys, or 0 for an unknown mechanism.
func (m Mechanism) size() int {
	switch m {
	case ScramSHA256:
		return sha256.Size
	case ScramSHA512:
		return sha512.Size
	}
	return 0
}

// Verifier is what SCRAM keeps of a password: enough to tell whether a client knows
// it, too little to log in with. It never changes.
type Verifier struct {
	Mechanism  Mechanism
	Iterations int // of PBKDF2, MinIterations to MaxIterations
	Salt       []byte
	StoredKey  []byte
	ServerKey  []byte
}

// NewVerifier returns the verifier of a password. It takes about a millisecond.
func NewVerifier(m Mechanism, password string, salt []byte, iterations int) (Verifier, error) {
	salted, err := pbkdf2.Key(m.hash(), password, salt, iterations, m.size())
	if err != nil {
		return Verifier{}, fmt.Errorf("hashing a password: %w", err)
	}
	return SaltedVerifier(m, salted, salt, iterations), nil
}

// SaltedVerifier returns the verifier of a password that the client has salted and
// hashed itself (RFC 5802: SaltedPassword).
func SaltedVerifier(m Mechanism, salted, salt []byte, iterations int) Verifier {
	h := m.hash()()
	h.Write(m.mac(salted, "Client Key"))
	return Verifier{Mechanism: m, Iterations: iterations, Salt: salt, StoredKey: h.Sum(nil), ServerKey: m.mac(salted, "Server Key")}
}

func (m Mechanism) mac(key []byte, text string) []byte {
	h := hmac.New(m.hash(), key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

// matches reports whether the verifier was computed from this password.
func (v *Verifier) matches(password string) bool {
	again, err := NewVerifier(v.Mechanism, password, v.Salt, v.Iterations)
	return err == nil && subtle.ConstantTimeCompare(again.StoredKey, v.StoredKey) == 1
}

// Check returns ErrInvalidUser if the verifier cannot be stored.
func (v *Verifier) Check() error {
	size := v.Mechanism.size()
	switch {
	case size == 0:
		return fmt.Errorf("%w: there is no SCRAM mechanism %d", ErrInvalidUser, uint8(v.Mechanism))
	case v.Iterations < MinIterations || v.Iterations > MaxIterations:
		return fmt.Errorf("%w: SCRAM takes %d to %d iterations", ErrInvalidUser, MinIterations, MaxIterations)
	case len(v.Salt) == 0 || len(v.Salt) > maxHashLen || len(v.StoredKey) != size || len(v.ServerKey) != size:
		return fmt.Errorf("%w: salt or keys of %s have a wrong length", ErrInvalidUser, v.Mechanism)
	}
	return nil
}
