package webhook

import (
	"maps"
	"net/http"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/testkit/sinktest"
)

// GitHub's example is from its documentation. The other signatures were made with Python's hmac.
func TestSchemes(t *testing.T) {
	const body = "Hello, World!"
	signed := time.Unix(1700000000, 0)
	for _, c := range []struct {
		settings map[string]string
		header   http.Header
		id       string
		expires  bool
	}{
		{
			map[string]string{"signing.secret": "whsec_MDEyMzQ1Njc4OWFiY2RlZg=="},
			http.Header{
				"Webhook-Id":        {"m1"},
				"Webhook-Timestamp": {"1700000000"},
				"Webhook-Signature": {"v1,b2xk v1,ei52VERDEDRP1vAt6nQzGE1bUk4/TIJ4J4hbjEiUpHg="},
			},
			"m1", true,
		},
		{
			map[string]string{"signature.scheme": "github"},
			http.Header{
				"X-Github-Delivery":   {"d1"},
				"X-Hub-Signature-256": {"sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17"},
			},
			"d1", false,
		},
		{
			map[string]string{"signature.scheme": "stripe"},
			http.Header{"Stripe-Signature": {"t=1700000000,v1=00,v1=76c83fd0acdf22faed320674fe8e04d528cfe8a17905e720a9611e40677c03b7"}},
			"dffd6021bb2bd5b0af676290809ec3a53191dd81c7f70a4b28688a362182986f", true,
		},
		{
			map[string]string{"signature.scheme": "hmac", "signature.header": "x-sum"},
			http.Header{"X-Sum": {"dXEH6g6yUJ/CESIczphLijdXC211hsIsRvQ3nIsEPhc="}},
			"", false,
		},
	} {
		settings := map[string]string{"topic": "t", "signing.secret": "It's a Secret to Everybody", "headers": "x-kept"}
		maps.Copy(settings, c.settings)
		connector, err := sinktest.Connector(t, Class(), settings)
		if err != nil {
			t.Fatal(err)
		}
		hook := connector.(*Hook)
		c.header.Set("X-Kept", "yes")
		c.header.Set("Cookie", "no")
		r, id, err := hook.Receive(c.header, []byte(body), signed.Add(time.Minute))
		_, hasCookie := r.Headers.Get("cookie")
		if kept, _ := r.Headers.Get("x-kept"); err != nil || id != c.id || string(r.Value) != body || string(kept) != "yes" || hasCookie {
			t.Errorf("%s: id %q, record %+v: %v", hook.scheme, id, r, err)
		}
		if _, _, err := hook.Receive(c.header, []byte(body), signed.Add(time.Hour)); (err != nil) != c.expires {
			t.Errorf("%s, an hour later: %v", hook.scheme, err)
		}
		if _, _, err := hook.Receive(c.header, []byte(body+" "), signed); err == nil {
			t.Errorf("%s accepts another body", hook.scheme)
		}
		if _, _, err := hook.Receive(http.Header{}, []byte(body), signed); err == nil {
			t.Errorf("%s accepts a request without a signature", hook.scheme)
		}
	}
}
