package stomp

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// versions are those served, oldest first.
const versions = "1.0,1.1,1.2"

// connect handles the first frame. Any error ends the connection.
func (c *connection) connect(h *head) error {
	if !h.connects() {
		return fatal("Illegal command", "the first frame must be CONNECT")
	}
	accepted := splitList(cmp.Or(string(h.get("accept-version")), "1.0"))
	for v := range strings.SplitSeq(versions, ",") {
		if slices.Contains(accepted, v) {
			c.version = v
		}
	}
	if c.version == "" {
		return fatal("Version mismatch", "the server speaks the versions %s", versions)
	}
	intervals, err := parseHeartbeats(cmp.Or(string(h.get("heart-beat")), "0,0"))
	if err != nil {
		return err
	}
	c.Speak(c) // the traits have the version now
	if err := c.login(h); err != nil {
		return fatal("Bad CONNECT", "%s", refusal.Of(err).Text)
	}
	if c.publisher, err = c.openChannel(nil); err != nil {
		return err
	}
	c.session, c.heartbeat = rabbit.RandomName("session-"), intervals[0]
	c.declared, c.transactions = map[string]bool{}, map[string]*transaction{}
	c.subscriptions, c.bySerial = map[string]*subscription{}, map[uint64]*subscription{}
	c.Send(func(b []byte) []byte {
		return fmt.Appendf(b, "CONNECTED\nserver:%s\nsession:%s\nheart-beat:%d,%d\nversion:%s\n\n"+frameEnd,
			c.server, c.session, intervals[1].Milliseconds(), intervals[0].Milliseconds(), c.version)
	})
	// A heartbeat follows a whole idle period, so the longest gap is two periods.
	c.Heartbeats(intervals[1]/2, []byte{'\n'}, missedHeartbeats*intervals[0])
	return c.publisher.EnableConfirms()
}

func splitList(text string) []string { return strings.Split(strings.ReplaceAll(text, " ", ""), ",") }

// parseHeartbeats returns the intervals of the client's heartbeats and of the server's; 0 means none.
func parseHeartbeats(text string) (intervals [2]time.Duration, err error) {
	parts := splitList(text)
	for i, part := range parts {
		ms, err := strconv.ParseUint(part, 10, 32)
		if err != nil || len(parts) != len(intervals) {
			return intervals, badHeader("heart-beat", "two numbers of milliseconds, such as 10000,10000")
		}
		if ms > 0 {
			intervals[i] = max(time.Duration(ms)*time.Millisecond, minHeartbeat)
		}
	}
	return intervals, nil
}

// login authenticates the client and opens its vhost.
func (c *connection) login(h *head) (err error) {
	switch user, password := string(h.get("login")), h.get("passcode"); {
	case len(password) == 0 && c.OffersExternal():
		err = c.Login("EXTERNAL", c.External, nil)
	case len(password) == 0 && (user == "" || user == access.GuestName):
		err = c.Login("ANONYMOUS", c.Anonymous, nil)
	default:
		err = c.Login("PLAIN", func(password []byte) (string, bool) { return user, c.Authenticate(user, string(password)) }, password)
	}
	if err != nil {
		return err
	}
	vhost := cmp.Or(string(h.get("host")), metadata.DefaultTenant)
	err = c.Open(vhost)
	if err != nil && !c.Broker().Metadata.Tenant(vhost) { // many clients send the server's name
		return refusal.New(refusal.NotAllowed, "%s; the header 'host' names a vhost, such as /", refusal.Of(err).Text)
	}
	return err
}
