package config

import (
	"strings"
	"testing"
)

func TestUnsafeOIDCSettingsAreRefused(t *testing.T) {
	for want, change := range map[string]func(*OIDC){
		"all three":  func(o *OIDC) { o.ClientID = "" },
		"https URL":  func(o *OIDC) { o.Issuer = "http://login.example.com" },
		"a URL like": func(o *OIDC) { o.ConsoleURL = "mq.example.com" },
		"nobody":     func(o *OIDC) { o.GroupUsers = "" },
		"GROUP=USER": func(o *OIDC) { o.GroupUsers = "sre=admins,dev" },
	} {
		o := OIDC{Issuer: "https://login.example.com", ClientID: "polylog", ConsoleURL: "https://mq.example.com", GroupUsers: "sre=admins"}
		change(&o)
		if err := o.check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want an error with %q", o, err, want)
		}
	}
}
