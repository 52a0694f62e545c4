package aws

import (
	"bufio"
	"crypto/sha256"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

const testSecret = "not/a+secret"

// signedAt is when the requests below were signed.
var signedAt = time.Date(2026, 12, 21, 10, 20, 30, 0, time.UTC)

// signedRequests were signed by botocore, and that of HTTP/2 by the JavaScript SDK.
var signedRequests = map[string]string{
	"JSON": `POST / HTTP/1.1
Host: localhost:4566
Content-Type: application/x-amz-json-1.0
X-Amz-Target: AmazonSQS.ListQueues
X-Amz-Date: 20261221T102030Z
Authorization: AWS4-HMAC-SHA256 Credential=AKIAPOLYLOGTEST00001/20261221/eu-west-1/sqs/aws4_request, SignedHeaders=content-type;host;x-amz-date;x-amz-target, Signature=148645f3e76a5872a0d911b03f860b37ace5c9a96df099b58d97fd2706dc4aac
Content-Length: 2

{}`,
	"a path, parameters and spaces that must be brought in order": `POST /000000000000/jobs%20a//b/../c/?x=b%2Fc&a=1&a-b=2&a=%20 HTTP/1.1
Host: localhost:4566
Content-Type: application/x-www-form-urlencoded; charset=utf-8
X-Extra:   two   words 
X-Amz-Date: 20261221T102030Z
Authorization: AWS4-HMAC-SHA256 Credential=AKIAPOLYLOGTEST00001/20261221/eu-west-1/sqs/aws4_request, SignedHeaders=content-type;host;x-amz-date;x-extra, Signature=9ad498bc0f8394a0c968569ea4f966a892782d61520bdd0322a336c259aba5fb
Content-Length: 17

Action=ListQueues`,
	"HTTP/2": `POST / HTTP/1.1
Host: localhost:4566
X-Amz-Date: 20261221T102030Z
Authorization: AWS4-HMAC-SHA256 Credential=AKIAPOLYLOGTEST00001/20261221/eu-west-1/kinesis/aws4_request, SignedHeaders=:authority;x-amz-date, Signature=e4fcafa5d8fbfbe0483e82317a50db8ce2f28779ad688d8fe073d1de38e96dfc
Content-Length: 2

{}`,
	"presigned": `GET /000000000000/jobs?Action=ReceiveMessage&WaitTimeSeconds=1&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=AKIAPOLYLOGTEST00001%2F20261221%2Feu-west-1%2Fsqs%2Faws4_request&X-Amz-Date=20261221T102030Z&X-Amz-Expires=60&X-Amz-SignedHeaders=host&X-Amz-Signature=da2cf21b9a73f3bf2a29654478b8b69616b408cd9e2db3d310081e3f57ad4596 HTTP/1.1
Host: localhost:4566

`,
}

// verified checks a request's signature against a secret.
func verified(t *testing.T, raw, secret string, now time.Time) error {
	t.Helper()
	r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(raw)))
	if err != nil {
		t.Fatal(err)
	}
	_, body, _ := strings.Cut(raw, "\n\n")
	sig, err := signatureOf(r)
	if err != nil {
		return err
	}
	return sig.verify(r, sha256.Sum256([]byte(body)), []byte(secret), now)
}

func TestSignatures(t *testing.T) {
	for name, raw := range signedRequests {
		if err := verified(t, raw, testSecret, signedAt.Add(30*time.Second)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if err := verified(t, raw, testSecret+"x", signedAt); !errors.Is(err, ErrBadSignature) {
			t.Errorf("%s: with another secret: %v", name, err)
		}
		if err := verified(t, raw, testSecret, signedAt.Add(-skew-time.Second)); !errors.Is(err, ErrBadSignature) {
			t.Errorf("%s: before it was signed: %v", name, err)
		}
		late := skew
		if name == "presigned" {
			late = time.Minute
		}
		if err := verified(t, raw, testSecret, signedAt.Add(late)); err != nil {
			t.Errorf("%s: at the last moment: %v", name, err)
		}
		if err := verified(t, raw, testSecret, signedAt.Add(late+time.Second)); err == nil {
			t.Errorf("%s: is good for ever", name)
		}
	}
}

// TestSignatureCovers changes each part that is signed.
func TestSignatureCovers(t *testing.T) {
	for _, c := range []struct{ name, request, from, to string }{
		{"body", "JSON", "\n\n{}", "\n\n[]"},
		{"host", "JSON", "localhost", "elsewhere"},
		{"header", "JSON", "ListQueues", "PurgeQueue"},
		{"method", "JSON", "POST", "PUT"},
		{"path", "JSON", "POST /", "POST /a"},
		{"region", "JSON", "eu-west-1", "eu-west-2"},
		{"date", "JSON", "X-Amz-Date: 20261221T102030Z", "X-Amz-Date: 20261221T102031Z"},
		{"day", "JSON", "/20261221/", "/20261220/"},
		{"parameter", "presigned", "WaitTimeSeconds=1", "WaitTimeSeconds=2"},
		{"expiry", "presigned", "Expires=60", "Expires=600"},
		{"operation", "presigned", "Host:", "X-Amz-Target: AmazonSQS.PurgeQueue\nHost:"},
		{"operation", "HTTP/2", "Host:", "x-amz-target: Kinesis_20131202.DeleteStream\nHost:"},
		{"meaning of the body", "HTTP/2", "Host:", "Content-Type: application/x-amz-json-1.0\nHost:"},
	} {
		raw := strings.Replace(signedRequests[c.request], c.from, c.to, 1)
		if raw == signedRequests[c.request] {
			t.Fatalf("%s is not in the request", c.name)
		}
		if err := verified(t, raw, testSecret, signedAt); !errors.Is(err, ErrBadSignature) {
			t.Errorf("another %s: %v", c.name, err)
		}
	}
}

func TestMalformedSignatures(t *testing.T) {
	for _, c := range []struct{ from, to string }{
		{"AWS4-HMAC-SHA256 Credential", "AWS4-ECDSA-P256-SHA256 Credential"},
		{"/sqs/aws4_request", "/sqs"},
		{"SignedHeaders=content-type;host;", "SignedHeaders=content-type;"},
		{"SignedHeaders=content-type;host;x-amz-date;x-amz-target,", ""},
		{"Signature=", "Sum="},
		{"X-Amz-Date: 20261221T102030Z\n", ""},
		{"X-Amz-Date: 20261221T102030Z", "X-Amz-Date: today"},
	} {
		raw := strings.Replace(signedRequests["JSON"], c.from, c.to, 1)
		if err := verified(t, raw, testSecret, signedAt); !errors.Is(err, ErrIncomplete) {
			t.Errorf("%q for %q: %v", c.to, c.from, err)
		}
	}
	raw := strings.Replace(signedRequests["presigned"], "Expires=60", "Expires=604801", 1)
	if err := verified(t, raw, testSecret, signedAt); !errors.Is(err, ErrIncomplete) {
		t.Errorf("good for more than a week: %v", err)
	}
}

// Paths that have the same signature name the same account and queue.
func TestOperationsSeeTheSignedPath(t *testing.T) {
	for _, path := range []string{"/1/jobs", "/1//jobs", "/1/./jobs", "/1/x%2F2/../jobs", "/1/jobs/other/.."} {
		if got := pathOf(httptest.NewRequestWithContext(t.Context(), http.MethodGet, path+"?Action=SendMessage", nil)); got != "/1/jobs" {
			t.Errorf("%s is seen as %s", path, got)
		}
	}
}
