package mqttstore_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

// exchangeRights lets a will's topic name an exchange. Using MQTT needs write on the exchange "status".
type exchangeRights struct{ *brokertest.Node }

func (r exchangeRights) AuthorizeWill(w *mqttstore.DueWill) error {
	return r.Authorize(w.Who, access.Produce, access.Resource{Type: access.Exchange, Name: w.Topic})
}

func (r exchangeRights) MayUse(_ string, who access.Principal) bool {
	return r.Authorize(who, access.Produce, access.Resource{Type: access.Exchange, Name: "status"}) == nil
}

func (n *node) checkingRights() *node {
	n.MQTT.CheckRightsWith(exchangeRights{n.Node})
	return n
}

func (n *node) crash() *node {
	restarted := n.Crash(false)
	restarted.MQTT.CheckRightsWith(exchangeRights{restarted})
	return n.wrap(restarted)
}

func (n *node) setPassword(user string) {
	n.must(n.Await(func(done func(error)) {
		n.Metadata.PutUser(nil, &metadata.UserSpec{Name: user, Password: "secret"}, func(_ bool, err error) { done(err) })
	}))
}

// grant sets a user's permission to write, and creates the user if necessary.
func (n *node) grant(user, write string) {
	if n.Metadata.User(user) == nil {
		n.setPassword(user)
	}
	n.must(n.Await(func(done func(error)) { n.Metadata.SetPermission(nil, user, "/", "^$", write, "^$", done) }))
}

// claimOf returns the claim of a persistent session by a user without rights on queues. will is a topic, or "".
func (n *node) claimOf(user, clientID, will string) mqttstore.Claim {
	claim := mqttstore.Claim{
		ClientID: clientID, Expiry: time.Hour, Who: n.Metadata.UserSnapshot().LoggedIn(access.Principal{}, user),
		Authorize: func(access.Action, string) error { return access.ErrDenied },
	}
	if will != "" {
		claim.Will = &mqttstore.Will{Topic: will, Delay: time.Minute}
	}
	return claim
}

func (n *node) expectStored(sessions, wills int) {
	n.t.Helper()
	if got := n.MQTT.Stats(); got.Sessions != sessions || got.WaitingWills != wills {
		n.t.Fatalf("%d sessions and %d wills are stored, want %d and %d", got.Sessions, got.WaitingWills, sessions, wills)
	}
}

// expectOutcomes checks how many wills have been published, and how many reported as refused.
func (n *node) expectOutcomes(published, refused int) {
	n.t.Helper()
	n.expectWills(published + refused)
	for _, w := range *n.wills {
		if w.Refusal != nil {
			refused--
		}
	}
	if refused != 0 {
		n.t.Fatalf("the number of refused wills is off by %d", -refused)
	}
}

func TestAForbiddenWillIsNeverStored(t *testing.T) {
	for write, sessions := range map[string]int{"^$": 0, "^status$": 1} {
		t.Run(write, func(t *testing.T) {
			n := start(t).checkingRights()
			gateway := n.wrap(n.AddGateway()).checkingRights()
			n.grant("ann", write)
			claim := gateway.claimOf("ann", "d", "forbidden")
			claim.Will.Data = make([]byte, 60_000)
			c := gateway.connect(claim)
			if used, _ := n.Items.ItemMemory(); used > 1000 {
				t.Errorf("the connected session takes %d bytes", used)
			}
			c.end(time.Hour, true)
			if used, _ := n.Items.ItemMemory(); used > 1000 {
				t.Errorf("the disconnected session takes %d bytes", used)
			}
			n.expectStored(sessions, 0)
			n.expectOutcomes(0, 1)
		})
	}
}

func TestLostRightsFreeTheSession(t *testing.T) {
	for name, change := range map[string]func(*node){
		"withdrawn": func(n *node) { n.grant("ann", "^$") },
		"deleted":   func(n *node) { n.must(n.Await(func(done func(error)) { n.Metadata.DeleteUser(nil, "ann", done) })) },
	} {
		for _, when := range []string{"before the end", "after the end", "before a crash"} {
			t.Run(name+" "+when, func(t *testing.T) {
				n := start(t).checkingRights()
				n.grant("ann", ".*")
				n.grant("bob", ".*")
				n.connect(n.claimOf("bob", "bystander", "status")).end(time.Hour, true)
				withWill, withState := n.connect(n.claimOf("ann", "a", "status")), n.connect(n.claimOf("ann", "b", ""))
				n.must(n.Await(func(done func(error)) { withState.Save([]byte("state"), done) }))
				end := func() {
					withWill.end(time.Hour, true)
					withState.end(time.Hour, true)
				}
				switch when {
				case "before the end":
					change(n)
					end()
				case "after the end":
					end()
					n.Advance(3 * time.Second)
					n.expectStored(3, 2)
					change(n)
				default:
					change(n)
					n = n.crash()
				}
				n.Advance(3 * time.Second)
				n.expectStored(1, 1)
				n.expectOutcomes(0, 1)
			})
		}
	}
}

// A node that checks no rights stores what release 1.1.0 did. There are more sessions than one sweep reviews.
func TestStoredSessionsWithoutRightsAreFreed(t *testing.T) {
	const sessions = 1500
	n := start(t)
	n.grant("ann", "^$")
	for i := range sessions {
		n.connect(n.claimOf("ann", fmt.Sprint(i), []string{"", "status"}[i%2])).end(time.Hour, true)
	}
	n.Advance(time.Second)
	n.expectStored(sessions, sessions/2)
	n = n.crash()
	n.Advance(10 * time.Second)
	n.expectStored(0, 0)
	n.expectOutcomes(0, sessions/2)
}

func TestSessionsThatOutlastAChangeOfRights(t *testing.T) {
	n := start(t).checkingRights()
	n.grant("ann", ".*")
	n.grant("bob", ".*")
	subscriber := n.connect(n.claimOf("ann", "d", ""))
	n.MustDeclare(queueName)
	subscriber.end(time.Hour, true)
	n.connect(n.claimOf("bob", "publisher", "")).end(time.Hour, true)
	n.grant("ann", "^$")
	n.setPassword("bob")
	n.Advance(3 * time.Second)
	n.expectStored(2, 0)
	if n.Queue("", queueName) == nil || !n.connect(n.claimOf("bob", "publisher", "")).Present {
		t.Error("the subscriber's queue or the publisher's session is lost")
	}
}

func TestAWillThatIsPermittedAfterConnecting(t *testing.T) {
	for _, crashes := range []bool{false, true} {
		t.Run(fmt.Sprint("crashes=", crashes), func(t *testing.T) {
			n := start(t).checkingRights()
			n.grant("ann", "^$")
			c := n.connect(n.claimOf("ann", "d", "status"))
			n.Advance(time.Second)
			n.grant("ann", ".*")
			if crashes {
				n.Advance(time.Second)
				n = n.crash()
			} else {
				c.end(time.Hour, true)
			}
			n.Advance(65 * time.Second)
			n.expectOutcomes(1, 0)
		})
	}
}

func TestOnlyAnEmptySessionCanBeReplacedWithoutRights(t *testing.T) {
	for _, has := range []string{"nothing", "forbidden will", "connection", "will", "state", "queue"} {
		t.Run(has, func(t *testing.T) {
			n := start(t) // so that a forbidden will is stored
			gateway := n.wrap(n.AddGateway()).checkingRights()
			n.grant("ann", "^status$")
			n.grant("bob", "^status$")
			c := n.connect(n.claimOf("ann", "d", map[string]string{"will": "status", "forbidden will": "forbidden"}[has]))
			switch has {
			case "state":
				n.must(n.Await(func(done func(error)) { c.Save([]byte("state"), done) }))
			case "queue":
				n.MustDeclare(queueName)
			}
			if has != "connection" {
				c.end(time.Hour, true)
			}
			successor, err := gateway.tryConnect(gateway.claimOf("bob", "d", ""))
			if has != "nothing" && has != "forbidden will" {
				n.expectError(access.ErrDenied, err)
				return
			}
			n.must(err)
			if successor.Present {
				t.Error("another user's session is resumed, so the client would not subscribe")
			}
		})
	}
}
