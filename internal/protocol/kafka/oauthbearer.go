package kafka

import (
	"errors"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// TokenVerifier checks the tokens of an OAuth provider. Verify may be called from any
// goroutine and may block for a few seconds. Its errors are shown to the client and logged.
type TokenVerifier interface {
	Verify(token string) (user string, expires time.Time, err error)
}

// bearer is the dialogue of OAUTHBEARER (RFC 7628).
//
// A bad token fails the login at once. The RFC has the server send a challenge with the error
// first, but KafkaJS takes any answer without an error code for a success.
type bearer struct {
	*session
	user string
}

func beginBearer(_ *Server, s *session) dialogue { return &bearer{session: s} }

func (b *bearer) claimed() string { return b.user }

func (b *bearer) step(message []byte) (answer []byte, who *identity, err error) {
	role, token, ok := parseBearer(string(message))
	if !ok {
		return nil, nil, errors.New("the message is not a GS2 header followed by auth=Bearer TOKEN")
	}
	var expires time.Time
	b.user, expires, err = b.server.opts.Tokens.Verify(token)
	switch {
	case err != nil:
		return nil, nil, err
	case role != "" && role != b.user:
		return nil, nil, errOtherRole
	case b.user == access.GuestName && !b.principal.Loopback:
		return nil, nil, errors.New("guest can log in from the server's own machine only")
	}
	return nil, &identity{name: b.user, until: expires}, nil
}

// saslName undoes the escapes of a name in a GS2 header (RFC 5801 §4).
var saslName = strings.NewReplacer("=2C", ",", "=3D", "=")

// parseBearer reads the client's message, "n,[a=ROLE],^Aauth=Bearer TOKEN^A^A". It ignores
// other key=value pairs, which are extensions (KIP-342).
func parseBearer(message string) (role, token string, ok bool) {
	header, pairs, _ := strings.Cut(message, "\x01")
	gs2 := strings.SplitN(header, ",", 3)
	if len(gs2) != 3 || gs2[0] != "n" && gs2[0] != "y" || gs2[2] != "" || !strings.HasSuffix(pairs, "\x01\x01") {
		return "", "", false
	}
	for pair := range strings.SplitSeq(pairs, "\x01") {
		if value, found := strings.CutPrefix(pair, "auth="); found {
			scheme, rest, _ := strings.Cut(value, " ")
			return saslName.Replace(strings.TrimPrefix(gs2[1], "a=")), strings.TrimSpace(rest), strings.EqualFold(scheme, "Bearer")
		}
	}
	return "", "", false
}
