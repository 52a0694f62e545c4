package connect

import (
	"net/url"
	"regexp"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/bridge/secret"
)

// redactor hides secrets in messages.
type redactor []string

func (r redactor) redact(message string) string { return secret.Redact(message, rest.Hidden, r...) }

// urlPassword finds the password in a URL's login or query. url.Parse would refuse a reference.
var urlPassword = regexp.MustCompile(`://[^/:@]*:([^@]+)@|[?&]password=([^&]+)`)

// StoresSecret reports whether a connector's settings have a password that is not a reference.
func (s *Service) StoresSecret(c *Connector) bool {
	l := s.layOut(c.spec.Config)
	for name, value := range c.spec.Config {
		row := l.setting(name)
		if found := urlPassword.FindStringSubmatch(value); found != nil {
			value = found[1] + found[2]
		} else if row == nil || row.Type != plugin.Password || row.Support != plugin.Supported || isDatabaseURL(value) {
			continue
		}
		if value != "" && !secret.HasReference(value) {
			return true
		}
	}
	return false
}

// isDatabaseURL reports whether a value is a database's URL, whose path is no secret.
func isDatabaseURL(value string) bool {
	u, err := url.Parse(strings.TrimPrefix(value, "jdbc:"))
	return err == nil && strings.HasPrefix(u.Scheme, "postgres")
}
