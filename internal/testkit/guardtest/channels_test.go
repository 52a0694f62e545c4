package guardtest

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// subscribe sends a command that subscribes to one name, and waits for its confirmation.
func (n *node) subscribe(user, command string) *net.TCPConn {
	n.t.Helper()
	c := n.connect(&redisProtocol, user)
	_, _ = c.Write(redisCommand(command))
	n.readUntil(c, ":1\r\n")
	return c
}

func TestChannelsOfOthersStayHidden(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.addUser("ann", topicRule("ann", "own", false))
	for _, command := range []string{"SUBSCRIBE " + hidden, "SSUBSCRIBE " + hidden, "PSUBSCRIBE " + hidden + "*", "SUBSCRIBE own"} {
		defer n.subscribe(root, command).Close()
	}
	pattern := n.subscribe("ann", "PSUBSCRIBE *")
	n.askRedis("PUBLISH own first", "PUBLISH "+hidden+" x", "PUBLISH own last")
	asAnn := func(command string) string {
		return n.ask(&redisProtocol, n.connect(&redisProtocol, "ann"), redisCommand(command))
	}
	get := func(user, path string) string {
		return n.ask(&httpProtocol, n.connect(&httpProtocol, user), httpRequest("GET "+path, basic(user, password), ""))
	}
	for what, answer := range map[string]string{
		"the console":     get("ann", "/connections"), // while ann has a connection
		"the pattern":     n.ask(&redisProtocol, pattern, redisCommand("PING")),
		"PUBSUB CHANNELS": asAnn("PUBSUB CHANNELS") + asAnn("PUBSUB SHARDCHANNELS"),
	} {
		if strings.Contains(answer, hidden) || !strings.Contains(answer, "own\r\n") && !strings.Contains(answer, ">own<") {
			t.Errorf("%s shows %.2000q", what, answer)
		}
	}
	if answer := get(root, "/v1/channels"); strings.Count(answer, hidden) != 3 {
		t.Errorf("an administrator sees %q", answer)
	}
	if answer := asAnn("PUBSUB NUMSUB " + hidden); !strings.HasSuffix(answer, ":0\r\n") {
		t.Errorf("PUBSUB NUMSUB: %q", answer)
	}
	if answer := asAnn("SUBSCRIBE own " + hidden); !noPerm.MatchString(answer) {
		t.Errorf("a second channel is not checked: %q", answer)
	}
}

// A subscriber to a channel is disconnected, even while the channel is idle. A pattern stays unless
// its user is deleted, but no longer delivers the channel.
func TestWithdrawnRightsReachSubscribers(t *testing.T) {
	t.Parallel()
	n, r, cases := start(t), &reader{protocol: &redisProtocol}, 0
	for subscribe, publish := range map[string]string{"SUBSCRIBE ": "PUBLISH ", "SSUBSCRIBE ": "SPUBLISH ", "PSUBSCRIBE ": "PUBLISH "} {
		for i := range withdrawals(r, namedTopic("x"))[:3] {
			cases++
			user := fmt.Sprint("case", cases)
			change, grant := withdrawals(r, namedTopic(user))[i], topicRule(user, user, false)
			if change.grantee != "" {
				grant.Principal = access.Any
			}
			n.addUser(user, grant)
			c := n.subscribe(user, subscribe+user)
			n.askRedis(publish + user + " allowed")
			n.readUntil(c, "allowed\r\n")
			change.do(n, user)
			if subscribe == "PSUBSCRIBE " && change.name != "user deleted" {
				n.askRedis(publish + user + " forbidden")
				if answer := n.ask(&redisProtocol, c, redisCommand("PING")); answer != "*2\r\n$4\r\npong\r\n$0\r\n\r\n" {
					t.Errorf("%s%s: %q", subscribe, change.name, answer)
				}
				continue
			}
			began := time.Now()
			if rest, _ := io.ReadAll(c); len(rest) > 0 || time.Since(began) > patience/2 {
				t.Errorf("%s%s: the subscriber stays connected, or gets %q", subscribe, change.name, rest)
			}
		}
	}
}

// RESET ends a login. A local client is then trusted like any anonymous one.
func TestSubscribingAfterReset(t *testing.T) {
	t.Parallel()
	if answer := start(t).askRedis("RESET", "PSUBSCRIBE *"); !strings.HasSuffix(answer, ":1\r\n") {
		t.Errorf("%q", answer)
	}
}
