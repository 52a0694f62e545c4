package listen

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"testing"
)

func TestMapping(t *testing.T) {
	raw, err := asn1.Marshal(pkix.Name{
		Country:      []string{"DE"},
		Organization: []string{"Acme, Inc."},
		CommonName:   "Billing/eu",
	}.ToRDNSequence())
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{RawSubject: raw}
	for rules, want := range map[string]string{
		"":                                 "CN=Billing/eu,O=Acme\\, Inc.,C=DE",
		"DEFAULT":                          "CN=Billing/eu,O=Acme\\, Inc.,C=DE",
		"RULE:^CN=(.*?),.*$/$1/":           "Billing/eu",
		"RULE:^CN=(.*?),.*$/$1/L":          "billing/eu",
		`RULE:^CN=(.*?)\/(.*?),.*$/$2$1/U`: "EUBILLING",
		"RULE:^OU=(.*)$/$1/ , RULE:CN=(.*?),O=.*/a$1b/L,DEFAULT": "abilling/eub",
		"RULE:CN=.*?/x/":             "x",
		"RULE:^OU=(.*)$/$1/":         "", // no rule matches
		"RULE:^OU=(.*)$/$1/,DEFAULT": "CN=Billing/eu,O=Acme\\, Inc.,C=DE",
	} {
		m, err := ParseMapping(rules)
		if err != nil {
			t.Errorf("%s: %v", rules, err)
			continue
		}
		if got, err := m.Name(c); got != want || err != nil {
			t.Errorf("%s: %q, %v, want %q", rules, got, err, want)
		}
	}
	for _, rules := range []string{"default", "RULE:a/b", "RULE:(/b/", "DEFAULT DEFAULT", "RULE:a/b/X"} {
		if _, err := ParseMapping(rules); err == nil {
			t.Errorf("%s is taken", rules)
		}
	}
}
