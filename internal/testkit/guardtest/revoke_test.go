package guardtest

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// reader is an operation that waits for messages.
type reader struct {
	protocol *protocol
	// name is the operation's name, optionally followed by a comma and a variant.
	name    string
	objects []func(name string) named
	// reader.wait sends the request on c, and returns once the request has been authorized. The
	// returned function reads more of the response; if it is nil, the test reads raw bytes from
	// c.
	wait func(n *node, c net.Conn, user string, o named) (next func() string)
	// reader.refused matches the last response to a reader that has lost its permission.
	refused *regexp.Regexp
}

// withdrawal is a way to change a reader's rights.
type withdrawal struct {
	name string
	// grantee is the principal of the rule that allows reading, if not the user.
	grantee string
	do      func(n *node, user string)
}

func withdrawals(r *reader, o named) []withdrawal {
	all := []withdrawal{
		{name: "rule revoked", do: func(n *node, user string) {
			n.await(func(done func(error)) {
				n.Broker().Metadata.DeleteRules(nil, []access.Rule{topicRule(user, o.own, false)}, done)
			})
		}},
		{name: "user deleted", grantee: access.Any, do: func(n *node, user string) {
			n.await(func(done func(error)) { n.Broker().Metadata.DeleteUser(nil, user, done) })
		}},
	}
	for _, name := range o.names() {
		all = append(all, withdrawal{name: "denied as " + name, do: func(n *node, user string) {
			n.await(func(done func(error)) {
				n.Broker().Metadata.PutRules(nil, []access.Rule{topicRule(user, name, true)}, done)
			})
		}})
	}
	if r.protocol == &awsProtocol {
		all = append(all, withdrawal{name: "key deleted", do: func(n *node, user string) {
			n.await(func(done func(error)) { n.Broker().Metadata.DeleteAccessKey(nil, user, done) })
		}})
	}
	return all
}

// TestWithdrawnRightsReachWaitingReaders lets every reader wait on every kind of object that it
// can read, revokes its permission in every possible way, and then writes a message, which the
// reader must not receive.
func TestWithdrawnRightsReachWaitingReaders(t *testing.T) {
	t.Parallel()
	n, cases := start(t), 0
	for _, r := range readers {
		for _, object := range r.objects {
			for i := range len(withdrawals(r, object("x"))) + 1 {
				cases++
				user := fmt.Sprint("case", cases)
				o := object(user)
				// The last change concerns another name, and must not disturb the reader.
				all := append(withdrawals(r, o), withdrawal{name: "unrelated change", do: func(n *node, user string) {
					n.await(func(done func(error)) {
						n.Broker().Metadata.PutRules(nil, []access.Rule{topicRule(user, hidden, true)}, done)
					})
				}})
				answer := n.readAcross(r, o, user, all[i])
				if allowed := i == len(all)-1; leaks(answer) != allowed || r.refused.MatchString(answer) == allowed {
					t.Errorf("%s on %s, %s: %.400q", r.name, o.in(r.protocol), all[i].name, answer)
				}
				if q := n.Broker().QueuesOf("", o.own)[0]; i < len(all)-1 && q.Definition() != nil && !q.IsStream() {
					n.eventually("the message is ready again after "+r.name+", "+all[i].name, func() bool { return q.Stats().Ready == 1 })
				}
			}
		}
	}
	t.Logf("%d cases", cases)
}

// readAcross starts a waiting reader, changes its permissions, and then writes a message. It
// returns everything that the reader receives, up to the message or a refusal.
func (n *node) readAcross(r *reader, o named, user string, change withdrawal) (answer string) {
	n.t.Helper()
	o.create(n)
	grant := topicRule(user, o.own, false)
	if change.grantee != "" {
		grant.Principal = change.grantee
	}
	n.addUser(user, grant)
	c := n.connect(r.protocol, user)
	defer c.Close()
	next := r.wait(n, c, user, o)
	if next == nil {
		next = func() string { return readSome(c) }
	}
	change.do(n, user)
	n.write(o)
	for !leaks(answer) && !r.refused.MatchString(answer) {
		more := next()
		if more == "" {
			break
		}
		answer += more
	}
	return answer
}

// readSome returns the next bytes of a connection, "" at its end.
func readSome(c net.Conn) string {
	b := make([]byte, 64<<10)
	k, _ := c.Read(b)
	return string(b[:k])
}

// readUntil reads from a connection until the given text has arrived.
func (n *node) readUntil(c net.Conn, text string) {
	n.t.Helper()
	for got := ""; !strings.Contains(got, text); {
		more := readSome(c)
		got += more
		if more == "" {
			n.t.Fatalf("no %q in %.400q", text, got)
		}
	}
}

// eventually polls until a condition holds.
func (n *node) eventually(what string, holds func() bool) {
	n.t.Helper()
	often := time.NewTicker(2 * time.Millisecond)
	defer often.Stop()
	for deadline := time.Now().Add(patience); !holds(); <-often.C {
		if time.Now().After(deadline) {
			n.t.Fatalf("waiting in vain until %s", what)
		}
	}
}

// TestEveryWaitingOperationHasAReader keeps the table of readers complete.
func TestEveryWaitingOperationHasAReader(t *testing.T) {
	t.Parallel()
	n := start(t)
	for _, p := range protocols {
		find := waitingOperations[p]
		if find == nil {
			t.Errorf("waitingOperations does not say which operations of %s wait for messages", p.name)
			continue
		}
		var covered []string
		for _, r := range readers {
			if name, _, _ := strings.Cut(r.name, ","); r.protocol == p {
				covered = append(covered, name)
			}
		}
		slices.Sort(covered)
		if waiting := slices.Sorted(slices.Values(find(n))); !slices.Equal(waiting, slices.Compact(covered)) {
			t.Errorf("%s: %q wait for messages, and there are readers for %q", p.name, waiting, covered)
		}
	}
}

// Redis authorizes a command of a transaction when it is queued, and again when it runs.
func TestWithdrawnRightsReachQueuedCommands(t *testing.T) {
	t.Parallel()
	n, o := start(t), namedStream("pay")
	queued := &reader{protocol: &redisProtocol, refused: regexp.MustCompile(`^\*1\r\n-NOPERM `)}
	queued.wait = func(n *node, c net.Conn, _ string, o named) func() string {
		_, _ = c.Write(append(redisCommand("MULTI"), redisCommand("XRANGE "+o.own+" - +")...))
		n.readUntil(c, "+QUEUED\r\n")
		return func() string { return n.ask(&redisProtocol, c.(*net.TCPConn), redisCommand("EXEC")) }
	}
	if answer := n.readAcross(queued, o, "ann", withdrawals(queued, o)[0]); !queued.refused.MatchString(answer) {
		t.Errorf("EXEC answers %q", answer)
	}
}
