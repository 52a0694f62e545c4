package client

import (
	"strings"
	"testing"
)

// The displayed form of a URI has no credentials of its own, and names the same host and vhost.
func FuzzURI(f *testing.F) {
	f.Add("amqps://u:p%40@[::1]:1/%2F?heartbeat=5&auth_mechanism=external&verify=verify_none&certfile=c&keyfile=k")
	f.Add("amqp:///v")
	f.Fuzz(func(t *testing.T, text string) {
		u, err := ParseURI(text, "/")
		if err != nil || strings.Contains(u.Host, "%") { // a host is displayed unescaped
			return
		}
		shown, err := ParseURI(u.String(), "/")
		if err != nil || shown.Host != u.Host || shown.Port != u.Port ||
			shown.Vhost != u.Vhost || shown.Password != "" && shown.Password != "guest" {
			t.Errorf("%#v is displayed as %#v, %v", u, shown, err)
		}
	})
}
