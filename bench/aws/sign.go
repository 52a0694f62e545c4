package aws

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
	"time"
)

// Key is an access key. With the zero value, requests carry a well-formed dummy signature, which
// costs the generator nothing. Some servers route by the signature without verifying it.
type Key struct{ ID, Secret string }

// signer signs the requests of one connection with Signature Version 4. It signs the headers that
// the AWS SDKs sign, and renews what depends on the time once per second.
type signer struct {
	Service
	key  Key
	host string

	second                               int64 // the Unix time for which the next four fields are valid
	mac                                  hash.Hash
	canonicalStart, signedStart, headers []byte
	text                                 []byte // scratch space
}

const (
	algorithm     = "AWS4-HMAC-SHA256"
	region        = "us-east-1"
	signedHeaders = "content-type;host;x-amz-date;x-amz-target"
)

func (s *signer) renew(now time.Time) {
	stamp := now.UTC().Format("20060102T150405Z")
	day := stamp[:8]
	s.second, s.mac = now.Unix(), hmac.New(sha256.New, []byte("AWS4"+s.key.Secret))
	for _, part := range []string{day, region, s.Name, "aws4_request"} {
		s.mac.Write([]byte(part))
		s.mac = hmac.New(sha256.New, s.mac.Sum(nil))
	}
	scope := day + "/" + region + "/" + s.Name + "/aws4_request"
	s.canonicalStart = fmt.Appendf(nil, "POST\n/\n\ncontent-type:application/x-amz-json-%s\nhost:%s\nx-amz-date:%s\nx-amz-target:%s.",
		s.JSON, s.host, stamp, s.Target)
	s.signedStart = fmt.Appendf(nil, "%s\n%s\n%s\n", algorithm, stamp, scope)
	s.headers = fmt.Appendf(nil, "X-Amz-Date: %s\r\nAuthorization: %s Credential=%s/%s, SignedHeaders=%s, Signature=",
		stamp, algorithm, s.key.ID, scope, signedHeaders)
}

// dummyHeaders are the date and the signature of a request without a key.
const dummyHeaders = "X-Amz-Date: 20260101T000000Z\r\nAuthorization: " + algorithm + " Credential=bench/20260101/" + region +
	"/%s/aws4_request, SignedHeaders=host;x-amz-date, Signature=%064d"

// appendHeaders appends the headers X-Amz-Date and Authorization, without the last line break.
func (s *signer) appendHeaders(b []byte, action string, body []byte) []byte {
	if s.key == (Key{}) {
		if s.headers == nil {
			s.headers = fmt.Appendf(nil, dummyHeaders, s.Name, 0)
		}
		return append(b, s.headers...)
	}
	if now := time.Now(); now.Unix() != s.second {
		s.renew(now)
	}
	sum := sha256.Sum256(body)
	s.text = append(append(append(s.text[:0], s.canonicalStart...), action...), "\n\n"+signedHeaders+"\n"...)
	s.text = hex.AppendEncode(s.text, sum[:])
	sum = sha256.Sum256(s.text)
	s.text = hex.AppendEncode(append(s.text[:0], s.signedStart...), sum[:])
	s.mac.Reset()
	s.mac.Write(s.text)
	return hex.AppendEncode(append(b, s.headers...), s.mac.Sum(s.text[:0]))
}
