package metadata

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Rules returns all rights in the default tenant as sorted ACL rules.
func (x *Metadata) Rules() []access.Rule { return atomicptr.Load(&x.users).Rules() }

// OwnRules returns the rules not derived from a permission, sorted.
func (x *Metadata) OwnRules() []access.Rule { return atomicptr.Load(&x.users).OwnRules() }

// RulesOf returns a user's rules that are not derived from a permission. It takes no lock.
func (x *Metadata) RulesOf(user string) []access.Rule { return atomicptr.Load(&x.users).RulesOf(user) }

// PutRules adds rules, all or none. If a rule is already stored with its host address written
// in another form, the stored form is kept. Errors: ErrInvalidRule, ErrInvalidPattern, ErrPolicy.
func (x *Metadata) PutRules(client shard.Client, list []access.Rule, done func(error)) {
	list = slices.Clone(list)
	for i, r := range list {
		if err := r.Check(); err != nil {
			done(err)
			return
		}
		if stored := atomicptr.Load(&x.users).Spellings(r); len(stored) > 0 {
			list[i] = stored[0]
		}
	}
	x.machine.proposeAccess(client, &access.PutExchangeRules{Rules: list}, func(_ bool, err error) { done(err) })
}

// DeleteRules deletes rules, in whichever form their host addresses are written, and ignores
// unknown rules; see access.DeleteRules.
func (x *Metadata) DeleteRules(client shard.Client, list []access.Rule, done func(error)) {
	x.machine.changeBarrier(client, func(err error) {
		var found []access.Rule
		for _, r := range list {
			found = append(found, atomicptr.Load(&x.users).Spellings(r)...)
		}
		x.machine.proposeUnless(client, err, &access.DeleteExtendedRules{Rules: found}, func(_ bool, err error) { done(err) })
	})
}
