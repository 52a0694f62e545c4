package upgrade

import (
	"errors"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// checkPasswordReplacement checks that only the controller replaces a password with a SCRAM
// credential. Below feature level 2 that takes two commands, so one node could otherwise delete
// another node's new credential.
func checkPasswordReplacement(t *testing.T, leader, follower *broker.Broker) {
	t.Helper()
	if _, err := broker.AwaitValue(func(done func(bool, error)) {
		leader.Metadata.PutUser(nil, &metadata.UserSpec{Name: "ann", Password: "old"}, done)
	}); err != nil {
		t.Fatal(err)
	}
	put := func(b *broker.Broker, m access.Mechanism) error {
		v, _ := access.NewVerifier(m, m.String(), []byte("salt"), access.MinIterations)
		return broker.Await(func(done func(error)) { b.Metadata.PutVerifier(nil, "ann", v, done) })
	}
	if err := put(follower, access.ScramSHA256); !errors.Is(err, broker.ErrNotLeader) || !leader.Metadata.Authenticate("ann", "old", false) {
		t.Errorf("at a follower: %v", err)
	}
	if err := errors.Join(put(leader, access.ScramSHA512), put(follower, access.ScramSHA256)); err != nil {
		t.Fatal(err)
	}
	for password, want := range map[string]bool{"old": false, "SCRAM-SHA-256": true, "SCRAM-SHA-512": true} {
		if follower.Metadata.Authenticate("ann", password, false) != want {
			t.Errorf("the password %s: want valid=%t", password, want)
		}
	}
}
