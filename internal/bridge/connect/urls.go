package connect

import (
	"net/url"
	"regexp"
	"strings"
)

// bareAddress matches a URL that has nothing but its scheme, host and port.
var bareAddress = regexp.MustCompile(`^\s*([a-z]+://)?([\w.-]*|\[[\da-fA-F:.]+\])(:\d+)?/?\s*$`)

// isSecretURL reports whether a setting has a URL with a login, a path or a query. Services put their tokens
// in all three. A URL that cannot be parsed counts too.
func isSecretURL(name, value string) bool {
	if !strings.HasSuffix(name, "url") && !strings.Contains(value, "://") {
		return false
	}
	for address := range strings.SplitSeq(value, ",") {
		if !bareAddress.MatchString(address) {
			return true
		}
	}
	return false
}

// secretsOfURL returns the parts of a URL that a message may quote without the rest.
func secretsOfURL(value string) []string {
	u, err := url.Parse(strings.TrimPrefix(strings.TrimSpace(value), "jdbc:"))
	if err != nil || u.Host == "" {
		return nil
	}
	password, _ := u.User.Password()
	secrets := []string{password, u.Query().Get("password"), u.RawQuery}
	if strings.HasPrefix(u.Scheme, "http") { // a database's path is its name
		secrets = append(secrets, u.Path, u.EscapedPath())
	}
	return secrets
}
