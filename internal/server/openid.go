package server

import (
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/textfile"
	"github.com/polylog-mq/polylog/internal/security/oauth"
)

// prepareOpenID sets up the console's login through OpenID Connect, if it is configured.
func (s *Server) prepareOpenID() error {
	c := &s.opts.Config.HTTP.OIDC
	if c.Issuer == "" {
		return nil
	}
	opts := oauth.OpenIDOptions{
		Issuer: c.Issuer, ClientID: c.ClientID, RedirectURL: strings.TrimSuffix(c.ConsoleURL, "/") + "/oidc-callback",
		Scopes: strings.Fields(strings.ReplaceAll(c.Scopes, ",", " ")), UserClaim: c.UserClaim, GroupsClaim: c.GroupsClaim, Clock: s.opts.Clock,
	}
	for group, user := range c.Groups() {
		opts.GroupUsers = append(opts.GroupUsers, oauth.GroupUser{Group: group, User: user})
	}
	if c.ClientSecretFile != "" {
		secret, err := textfile.ReadFile(c.ClientSecretFile)
		if err != nil {
			return &Refusal{
				Setting: "http.oidc-client-secret-file",
				Err:     err,
				Way:     "name a text file with the client's secret, or none for a public client",
			}
		}
		opts.ClientSecret = strings.TrimSpace(string(secret))
	}
	s.openID = oauth.NewOpenID(opts)
	return nil
}

// OpenID returns the console's OpenID Connect provider, nil if there is none.
func (s *Server) OpenID() *oauth.OpenID { return s.openID }
