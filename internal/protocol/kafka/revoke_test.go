package kafka

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/sharegroups"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// observedClock calls a function whenever the server reads the monotonic time.
type observedClock struct {
	clock.Clock
	observer atomic.Pointer[func()]
}

func (c *observedClock) Mono() time.Duration {
	if f := c.observer.Load(); f != nil {
		(*f)()
	}
	return c.Clock.Mono()
}

// A ShareFetch reads the clock between acquiring records and answering. The test revokes the
// client's rights at that moment.
func TestShareFetchSendsNothingAfterARevocation(t *testing.T) {
	rights, observed := new(recordingAuthorizer), &observedClock{Clock: clock.System()}
	r := &shareRig{rig: newRig(t, rights.stand, func(s *Server) { s.opts.Clock = observed })}
	r.id = r.topic("t", 1)
	r.configure("share.auto.offset.reset=earliest", "share.record.lock.duration.ms=600000", "share.session.timeout.ms=600000")
	r.batches("ab")
	member := r.join("a")
	observed.observer.Store(new(func() {
		shares, err := broker.AwaitValue(func(done func([]sharegroups.Offset, error)) { r.broker.ShareGroups.SurveyShares("g", done) })
		if err != nil || len(shares) == 0 || shares[0].Locked == 0 {
			return
		}
		observed.observer.Store(nil)
		rights.mu.Lock()
		rights.deny = true
		rights.mu.Unlock()
		denial := access.Rule{
			Principal: access.Any,
			Type:      access.Topic,
			Matching:  access.Literal,
			Name:      "t",
			Operation: access.OpRead,
			Deny:      true,
			Host:      access.Any,
		}
		if err := broker.Await(func(done func(error)) { r.broker.Metadata.PutRules(nil, []access.Rule{denial}, done) }); err != nil {
			t.Error(err)
		}
	}))
	r.is(member.patiently().take(10), "29/0")
}
