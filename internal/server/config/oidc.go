package config

import (
	"errors"
	"fmt"
	"iter"
	"net/netip"
	"net/url"
	"strings"
)

// OIDC holds the settings http.oidc-*, for the console's login through OpenID Connect.
type OIDC struct {
	Issuer, ClientID, ClientSecretFile, ConsoleURL, Scopes string
	UserClaim, GroupsClaim, GroupUsers                     string
}

// Groups iterates over the group and user of each pair in GroupUsers. The last "=" separates
// them, since a group's name may contain one. The user is empty if the pair has no "=".
func (o *OIDC) Groups() iter.Seq2[string, string] {
	return func(yield func(group, user string) bool) {
		for pair := range strings.FieldsFuncSeq(o.GroupUsers, func(c rune) bool { return c == ',' }) {
			group, user := pair, ""
			if at := strings.LastIndex(pair, "="); at >= 0 {
				group, user = pair[:at], pair[at+1:]
			}
			if !yield(strings.TrimSpace(group), strings.TrimSpace(user)) {
				return
			}
		}
	}
}

func (o *OIDC) check() error {
	switch {
	case o.Issuer == "" && o.ClientID == "" && o.ConsoleURL == "":
		return nil
	case o.Issuer == "" || o.ClientID == "" || o.ConsoleURL == "":
		return errors.New("http.oidc-issuer, http.oidc-client-id and http.oidc-console-url: set all three or none")
	case !isProtectedURL(o.Issuer):
		return errors.New("http.oidc-issuer must be an https URL, or an http URL on this machine")
	case !strings.HasPrefix(o.ConsoleURL, "https://") && !strings.HasPrefix(o.ConsoleURL, "http://"):
		return errors.New("http.oidc-console-url must be a URL like https://mq.example.com:15671")
	case o.UserClaim == "" && o.GroupUsers == "":
		return errors.New("set http.oidc-user-claim or http.oidc-group-users: without them, nobody can log in through OpenID Connect")
	}
	for group, user := range o.Groups() {
		if group == "" || user == "" {
			return fmt.Errorf("http.oidc-group-users: %q is not a list like GROUP=USER,GROUP=USER", o.GroupUsers)
		}
	}
	return nil
}

// isProtectedURL reports whether requests to a URL use TLS or stay on this machine.
func isProtectedURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" {
		return false
	}
	ip, _ := netip.ParseAddr(u.Hostname()) // the zero address is not loopback
	return u.Scheme == "https" || u.Scheme == "http" && (u.Hostname() == "localhost" || ip.IsLoopback())
}

func oidcSettings() []setting {
	return []setting{
		{
			"http.oidc-issuer", "URL of the OpenID Connect provider through which people log in to the console; empty disables it",
			func(c *Config) any { return &c.HTTP.OIDC.Issuer }, nil,
		},
		{
			"http.oidc-client-id", "the console's client id at that provider",
			func(c *Config) any { return &c.HTTP.OIDC.ClientID }, nil,
		},
		{
			"http.oidc-client-secret-file", "file with that client's secret; empty: a public client",
			func(c *Config) any { return &c.HTTP.OIDC.ClientSecretFile }, nil,
		},
		{
			"http.oidc-console-url", "URL at which browsers reach the console; the provider must allow a redirect to this URL followed by /oidc-callback",
			func(c *Config) any { return &c.HTTP.OIDC.ConsoleURL }, nil,
		},
		{
			"http.oidc-scopes", "comma-separated scopes that are requested besides openid",
			func(c *Config) any { return &c.HTTP.OIDC.Scopes }, nil,
		},
		{
			"http.oidc-user-claim", "claim of the ID token that holds the name of an existing user, such as sub or email; empty: only groups decide",
			func(c *Config) any { return &c.HTTP.OIDC.UserClaim }, nil,
		},
		{
			"http.oidc-groups-claim", "claim of the ID token that lists a person's groups",
			func(c *Config) any { return &c.HTTP.OIDC.GroupsClaim }, notEmpty,
		},
		{
			"http.oidc-group-users", "comma-separated pairs GROUP=USER: members of the group get that user's tags and permissions; the first match applies",
			func(c *Config) any { return &c.HTTP.OIDC.GroupUsers }, nil,
		},
	}
}
