package webhook

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/signature"
)

// The values of signature.scheme.
const (
	schemeStandard = "standard"
	schemeGitHub   = "github"
	schemeStripe   = "stripe"
	schemeHMAC     = "hmac"
)

// verify checks a request, and returns its id. A request may have several signatures while its sender
// changes the secret.
func (h *Hook) verify(header http.Header, body []byte, now time.Time) (id string, err error) {
	id = header.Get(h.idHeader)
	switch h.scheme {
	case schemeStandard:
		timestamp := header.Get(signature.TimestampHeader)
		want := signature.Key(h.key).Sign(id, timestamp, body)
		return id, cmp.Or(match(signature.Header, strings.Fields(header.Get(signature.Header)), want), recent(timestamp, now))
	case schemeStripe:
		const name = "Stripe-Signature"
		var timestamp string
		given := strings.Split(header.Get(name), ",")
		for _, part := range given {
			if text, is := strings.CutPrefix(part, "t="); is {
				timestamp = text
			}
		}
		want := "v1=" + hex.EncodeToString(h.sum(timestamp+".", body))
		// Stripe signs each attempt anew. The body has the event's id.
		return fmt.Sprintf("%x", sha256.Sum256(body)), cmp.Or(match(name, given, want), recent(timestamp, now))
	}
	text := strings.TrimPrefix(header.Get(h.signatureHeader), "sha256=")
	given, err := hex.DecodeString(text)
	if err != nil {
		given, _ = base64.StdEncoding.DecodeString(text) // what cannot be decoded does not match
	}
	return id, match(h.signatureHeader, []string{string(given)}, string(h.sum("", body)))
}

func (h *Hook) sum(prefix string, body []byte) []byte {
	mac := hmac.New(sha256.New, h.key)
	mac.Write([]byte(prefix))
	mac.Write(body)
	return mac.Sum(nil)
}

// match compares signatures in constant time.
func match(header string, given []string, want string) error {
	if !slices.ContainsFunc(given, func(s string) bool { return hmac.Equal([]byte(s), []byte(want)) }) {
		return fmt.Errorf("the header %s is missing, or has no signature of this request with the connector's signing.secret", header)
	}
	return nil
}

// recent checks a signed time in Unix seconds.
func recent(timestamp string, now time.Time) error {
	seconds, err := strconv.ParseInt(timestamp, 10, 64)
	if err != nil || seconds < now.Add(-maxClockSkew).Unix() || seconds > now.Add(maxClockSkew).Unix() {
		return errors.New("the signed time differs from the server's by more than five minutes")
	}
	return nil
}
