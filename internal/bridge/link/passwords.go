package link

import (
	"net/url"
	"regexp"

	"github.com/polylog-mq/polylog/internal/bridge/secret"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
)

// bracedPassword splits a URI at a password in ${…}. Braces are invalid in a URI's login, so no
// release has stored such a URI. A password that only looks like a reference has them escaped.
var bracedPassword = regexp.MustCompile(`(?s)^(\w+://[^:/?#@]+:)(\$\{[^}]*\})(@.*)$`)

// parseURI is like client.ParseURI, and also accepts a reference to a secret as the password.
func parseURI(text, vhost string) (*client.URI, error) {
	parts := bracedPassword.FindStringSubmatch(text)
	if parts == nil || !secret.IsReference(parts[2]) {
		return client.ParseURI(text, vhost)
	}
	u, err := client.ParseURI(parts[1]+"-"+parts[3], vhost)
	if err != nil {
		return nil, err
	}
	u.Password, u.PasswordIsReference = parts[2], true
	return u, nil
}

// Passwords reports how the value of a shovel or upstream keeps its passwords: whether one is in
// the value itself, and whether one is a reference. Invalid URIs are skipped.
//
// Only an administrator may store a reference (see package secret).
func Passwords(value []byte) (stored, referenced bool) {
	fields, _ := ReadFields(value) // a value that is no object has no URIs
	for _, name := range [...]string{"uri", "src-uri", "dest-uri"} {
		list, ok := fields[name].([]any)
		if !ok {
			list = []any{fields[name]}
		}
		for _, v := range list {
			text, _ := v.(string)
			if u, err := parseURI(text, "/"); err == nil && u.PasswordIsReference {
				referenced = true
			} else if u, err := url.Parse(text); err == nil { // parseURI would add guest's password
				password, _ := u.User.Password()
				stored = stored || password != ""
			}
		}
	}
	return stored, referenced
}
