// Package signature computes the signatures of Standard Webhooks (https://www.standardwebhooks.com),
// which the HTTP sink sends and the HTTP source checks.
package signature

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"strings"
)

// The headers of a signed request. The timestamp is in Unix seconds.
const (
	IDHeader        = "Webhook-Id"
	TimestampHeader = "Webhook-Timestamp"
	Header          = "Webhook-Signature"
)

// minKeyBytes is the shortest key that cannot be guessed. The specification recommends 24 to 64.
const minKeyBytes = 16

// Key is a decoded secret.
type Key []byte

// ParseKey decodes a secret: base64, usually after "whsec_". Its error does not quote the secret.
func ParseKey(secret string) (Key, error) {
	key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(strings.TrimSpace(secret), "whsec_"))
	if err != nil || len(key) < minKeyBytes {
		return nil, errors.New("must be whsec_ and at least 16 bytes in base64; make one with: echo whsec_$(head -c 32 /dev/urandom | base64)")
	}
	return key, nil
}

// Sign returns the value of Header.
func (k Key) Sign(id, timestamp string, body []byte) string {
	mac := hmac.New(sha256.New, k)
	mac.Write([]byte(id + "." + timestamp + "."))
	mac.Write(body)
	return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
}
