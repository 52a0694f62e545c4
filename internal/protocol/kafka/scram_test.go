package kafka

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// TestScramFinalMessages sends final messages whose proofs are right for their own text.
func TestScramFinalMessages(t *testing.T) {
	r := newRig(t)
	r.user("ann", "pw")
	v := r.broker.Metadata.User("ann").Verifier(access.ScramSHA256)
	salted, err := pbkdf2.Key(sha256.New, "pw", v.Salt, v.Iterations, sha256.Size)
	if err != nil {
		t.Fatal(err)
	}
	mac := func(key []byte, text string) []byte {
		h := hmac.New(sha256.New, key)
		h.Write([]byte(text))
		return h.Sum(nil)
	}
	for form, accepted := range map[string]bool{
		"c=biws,r=NONCE":      true,
		"c=biws,r=NONCE,x=1":  true,
		"c=biws,r=mineNONCE":  true, // librdkafka before 2.6.1
		"c=biws,r=otherNONCE": false,
		"c=biws,r=mine":       false,
		"c=eSws,r=NONCE":      false,
		"c=biws":              false,
		"c=biws,r=NONCE,p=":   false,
	} {
		c := dial(t, r.address)
		c.chooses(1, "SCRAM-SHA-256")
		challenge := string(c.says("n,,n=ann,r=mine").SASLAuthBytes)
		nonce, _, _ := strings.Cut(challenge[len("r="):], ",")
		final := strings.Replace(form, "NONCE", nonce, 1)
		proof := mac(v.StoredKey, "n=ann,r=mine,"+challenge+","+final)
		subtle.XORBytes(proof, proof, mac(salted, "Client Key"))
		if code := c.says(final + ",p=" + base64.StdEncoding.EncodeToString(proof)).ErrorCode; (code == errNone) != accepted {
			t.Errorf("%s: code %d", form, code)
		}
	}
}
