package metadata

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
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
}

// proposeDefinition proposes d unless a denial forbids it at its place in the log. Only the group's loop calls it.
func (m *machine) proposeDefinition(d definition, done func(result any, err error)) {
	if !m.meta.needsGuard(d.client, d.cmd) {
		d.propose(d.client, d.kind, d.cmd.AppendTo(nil), done)
		return
	}
	on := m.dependenciesOf(d.cmd)
	if err := m.meta.checkDenials(&d, &on); err != nil {
		done(nil, err)
		return
	}
	d.propose(d.client, shard.KindGuarded, d.cmd.AppendTo(append(on.digest(), byte(d.kind))), func(result any, err error) {
		if errors.Is(err, errGuardFailed) {
			m.Post(func() { m.proposeDefinition(d, done) })
			return
		}
		done(result, err)
	})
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
