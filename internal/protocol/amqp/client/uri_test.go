package client

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestParseURI(t *testing.T) {
	both := []string{"PLAIN", "AMQPLAIN"}
	beat, patience := 10*time.Second, time.Minute
	for _, c := range []struct {
		text string
		want URI
	}{
		{"amqp://", URI{Vhost: "/", Mechanisms: both, Heartbeat: beat, Timeout: patience, plain: "amqp://"}},
		{"amqp:///my-vhost", URI{Vhost: "my-vhost", Mechanisms: both, Heartbeat: beat, Timeout: patience, plain: "amqp:///my-vhost"}},
		{"amqp://u@/%2f", URI{Vhost: "/", User: "u", Mechanisms: both, Heartbeat: beat, Timeout: patience, plain: "amqp:///%2f"}},
		{"amqp://h", URI{Host: "h", Port: "5672", Vhost: "/", User: "guest", Password: "guest", Mechanisms: both, Heartbeat: beat, Timeout: patience, plain: "amqp://h"}},
		{"amqp://h/", URI{Host: "h", Port: "5672", User: "guest", Password: "guest", Mechanisms: both, Heartbeat: beat, Timeout: patience, plain: "amqp://h/"}},
		{
			"AMQP://us%40er:p%2Fw@[::1]:1234/a%2Fb?heartbeat=5&connection_timeout=1500&auth_mechanism=external&auth_mechanism=plain&channel_max=7&other=x",
			URI{
				Host: "::1", Port: "1234", Vhost: "a/b", User: "us@er", Password: "p/w", Mechanisms: []string{"EXTERNAL", "PLAIN"},
				Heartbeat: 5 * time.Second, Timeout: 1500 * time.Millisecond, plain: "amqp://[::1]:1234/a%2Fb",
			},
		},
		{
			"amqps://u:p@h?cacertfile=/ca.pem&certfile=/c.pem&keyfile=/k.pem&verify=verify_peer&server_name_indication=name&heartbeat=0",
			URI{
				Host: "h", Port: "5671", Vhost: "/", User: "u", Password: "p", Mechanisms: both, Timeout: patience, plain: "amqps://h",
				TLS: &TLS{CACert: "/ca.pem", Cert: "/c.pem", Key: "/k.pem", ServerName: "name"},
			},
		},
		{
			"amqps://h?verify=verify_none&server_name_indication=disable",
			URI{
				Host:       "h",
				Port:       "5671",
				Vhost:      "/",
				User:       "guest",
				Password:   "guest",
				Mechanisms: both,
				Heartbeat:  beat,
				Timeout:    patience,
				plain:      "amqps://h",
				TLS:        &TLS{Unverified: true},
			},
		},
	} {
		got, err := ParseURI(c.text, "/")
		if err != nil || !reflect.DeepEqual(*got, c.want) {
			t.Errorf("%s\n got %+v, %v\nwant %+v", c.text, got, err, c.want)
		}
	}
}

func TestParseURIRefuses(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"", "scheme"},
		{"http://secret:secret@h", "scheme"},
		{"amqp://u:secret/x@h", "cannot be read"},
		{"amqp://u:secret@h:port", "cannot be read"},
		{"amqp://u:secret@:5672", "no host"},
		{"amqps://", "no host"},
		{"amqp://u:secret@h/a/b", "not a vhost"},
		{"amqp://u:secret@h?heartbeat=x", "heartbeat"},
		{"amqp://u:secret@h?connection_timeout=-1", "connection_timeout"},
		{"amqp://u:secret@h?frame_max=x", "frame_max"},
		{"amqp://u:secret@h?auth_mechanism=x", "auth_mechanism"},
		{"amqp://u:secret@h?a;b", "query string"},
		{"amqps://u:secret@h?verify=x", "verify"},
		{"amqps://u:secret@h?certfile=x", "keyfile"},
	} {
		u, err := ParseURI(c.text, "/")
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %+v, %v; want an error about %q that tells no secret", c.text, u, err, c.want)
		}
	}
}
