package kafka

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// tokensOf accepts the token "of-NAME" for an hour.
type tokensOf struct{}

func (tokensOf) Verify(token string) (user string, expires time.Time, err error) {
	user, ok := strings.CutPrefix(token, "of-")
	if !ok {
		return "", expires, errors.New("a bad token")
	}
	return user, time.Now().Add(time.Hour), nil
}

func TestOAuthBearer(t *testing.T) {
	if code := dial(t, serving(t, idleServer(t))).chooses(1, "OAUTHBEARER"); code != errUnsupportedSASLMechanism {
		t.Errorf("without a key set: code %d", code)
	}
	address := newRig(t, func(s *Server) { s.opts.Tokens = tokensOf{} }).abroad()
	for message, accepted := range map[string]bool{
		"n,,^auth=Bearer of-ann^^":                   true,
		"n,a=a=2Cb,^host=h^auth=bearer of-a,b^x=1^^": true,
		"n,a=root,^auth=Bearer of-ann^^":             false,
		"n,,^auth=Bearer of-guest^^":                 false,
		"n,,^auth=Bearer forged^^":                   false,
		"n,,^auth=Basic of-ann^^":                    false,
		"p=tls-unique,,^auth=Bearer of-ann^^":        false,
		"n,,^auth=Bearer of-ann":                     false,
		"^":                                          false,
	} {
		c := dial(t, address)
		c.chooses(1, "OAUTHBEARER")
		switch resp := c.says(strings.ReplaceAll(message, "^", "\x01")); {
		case (resp.ErrorCode == errNone) != accepted:
			t.Errorf("%s: code %d", message, resp.ErrorCode)
		case !accepted:
			c.closed()
		case resp.SessionLifetimeMillis <= 0 || resp.SessionLifetimeMillis > time.Hour.Milliseconds():
			t.Errorf("%s: the session lasts %d ms, the token an hour", message, resp.SessionLifetimeMillis)
		}
	}
}
