package metadata

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Whether a denial forbids a definition depends on other definitions, which any node can change before this one
// commits. A guarded command carries a digest of the dependencies that its proposer has checked, and is applied only
// if they are still the same (ADR 66).

// errGuardFailed refuses a guarded command whose dependencies have changed. Its proposer checks it again.
var errGuardFailed = errors.New("the definitions changed after the command was checked")

// definition is a route command, or the creation of a queue, that is about to be proposed.
type definition struct {
	client shard.Client
	kind   shard.Kind
	cmd    interface{ AppendTo([]byte) []byte }
	// trusts matters only for the creation of an SNS topic.
	trusts Trust
	// propose is Proposer.Propose, or Member.ProposeAdmitted for a request that has been admitted.
	propose func(shard.Client, shard.Kind, []byte, func(any, error))
	// waited is how long the definition has waited for the upgrade to become final.
	waited time.Duration
}

// proposeDefinition proposes d unless a denial forbids it at its place in the log. Only the group's loop calls it.
func (m *machine) proposeDefinition(d definition, done func(result any, err error)) {
	if !m.meta.needsGuard(d.client, d.cmd) {
		d.propose(d.client, d.kind, d.cmd.AppendTo(nil), done)
		return
	}
	retry := func() { m.Post(func() { m.proposeDefinition(d, done) }) }
	node, on := m.meta.node, m.dependenciesOf(d.cmd)
	switch err := m.meta.checkDenials(&d, &on); {
	case err != nil:
		done(nil, err)
	case node.FeatureLevel() >= member.Level2:
		d.propose(d.client, shard.KindGuarded, d.cmd.AppendTo(append(on.digest(), byte(d.kind))), func(result any, err error) {
			if errors.Is(err, errGuardFailed) {
				retry()
				return
			}
			done(result, err)
		})
	case node.Store.Format() < member.Level2 || !m.members.Snapshot().Founded():
		// No SNS topic can overtake the command: a single node keeps the order, and a cluster calls FlushUnguarded.
		d.propose(d.client, d.kind, d.cmd.AppendTo(nil), done)
	case d.waited < changeTimeout:
		d.waited += changeRetryDelay
		node.Clock.AfterFunc(changeRetryDelay, retry)
	default:
		done(nil, shard.ErrUpgradeUnfinished)
	}
}

// FlushUnguarded reports whether every definition that this node has proposed without a guard is in the log, or never
// will be. If not, it starts a flush, and the caller asks again later. A member of a cluster calls it after raising its
// data format, and feature level 2 must wait for it. Safe from any goroutine.
func (x *Metadata) FlushUnguarded() bool {
	if x.flushing.CompareAndSwap(false, true) {
		// A node's commands are applied in order, so any command will do. This one changes nothing.
		x.DeletePolicy(shard.NoClient, DefaultTenant, "", false, func(err error) {
			applied := err == nil || errors.Is(err, route.ErrUnknownPolicy)
			x.flushed.Store(applied)
			x.flushing.Store(applied)
		})
	}
	return x.flushed.Load()
}

// applyGuarded applies the command in a guarded command, if its dependencies have the expected digest.
func (m *machine) applyGuarded(now record.LogTime, payload []byte) (err error) {
	if len(payload) <= sha256.Size {
		return fmt.Errorf("%w: a guarded command of %d bytes", shard.ErrBody, len(payload))
	}
	digest, kind, inner := payload[:sha256.Size], shard.Kind(payload[sha256.Size]), payload[sha256.Size+1:]
	var cmd Command
	switch kind {
	case shard.KindRoute:
		cmd, err = route.DecodeCommand(inner)
	case shard.KindCatalog:
		cmd, err = topic.DecodeCatalogCommand(inner)
	default:
		err = fmt.Errorf("%w: a guarded command of kind %d", shard.ErrBody, kind)
	}
	if err != nil {
		return err
	}
	if on := m.dependenciesOf(cmd); bytes.Equal(on.digest(), digest) {
		return m.applyCommand(now, kind, inner)
	}
	if local := m.locals.Command(); local != nil {
		local.Err = errGuardFailed
	}
	return nil
}

// digest returns the logged form of the dependencies.
func (d *dependencies) digest() []byte {
	b := codec.AppendUvarint(nil, uint64(len(d.topics)))
	for _, u := range d.topics {
		b = codec.AppendBytes(b, u.exchange)
	}
	for _, r := range d.referrers {
		for _, field := range [...]string{r.Kind, r.Name, r.Route} {
			b = codec.AppendBytes(b, field)
		}
	}
	sum := sha256.Sum256(b)
	return sum[:]
}
