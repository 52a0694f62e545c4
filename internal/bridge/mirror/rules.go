package mirror

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// ruleHash identifies a rule in a report.
type ruleHash [8]byte

func hashOf(r access.Rule) ruleHash {
	r.Host = access.CanonicalHost(r.Host)
	sum := sha256.Sum256([]byte(r.String()))
	return ruleHash(sum[:])
}

// copyRules adds the source's ACLs, and removes those that the source has lost since the last copy.
// Other rules of this cluster stay.
func (c *controller) copyRules() {
	if !c.spec.ACLs || !c.startRefresh(&c.acls) {
		return
	}
	c.source.Rules(then(c.task, func(wanted []access.Rule, err error) {
		if err == nil && len(wanted) > MaxRules {
			err = fmt.Errorf("the source has %d ACLs, and a mirror copies at most %d", len(wanted), MaxRules)
		}
		if err != nil {
			c.endRefresh(&c.acls, rules, err)
			return
		}
		added, removed, hashes := ruleChanges(c.broker.Metadata.Rules(), wanted, c.report.Rules)
		c.changeRules(c.broker.Metadata.DeleteRules, removed, func(err error) {
			if err != nil {
				c.endRefresh(&c.acls, rules, err)
				return
			}
			c.report.Rules = hashes
			c.commit()
			c.changeRules(c.broker.Metadata.PutRules, added, func(err error) { c.endRefresh(&c.acls, rules, err) })
		})
	}))
}

// ruleChanges compares the rules here with the source's. before and after are the hashes of the
// source's rules at the last copy and now.
func ruleChanges(here, wanted []access.Rule, before []byte) (added, removed []access.Rule, after []byte) {
	lost, present := map[ruleHash]bool{}, map[ruleHash]bool{}
	for h := range slices.Chunk(before, len(ruleHash{})) {
		lost[ruleHash(h)] = true
	}
	for _, r := range here {
		present[hashOf(r)] = true
	}
	for _, r := range slices.SortedFunc(slices.Values(wanted), access.Rule.Compare) {
		h := hashOf(r)
		if delete(lost, h); !present[h] {
			added = append(added, r)
		}
		after = append(after, h[:]...)
	}
	return added, slices.DeleteFunc(slices.Clone(here), func(r access.Rule) bool { return !lost[hashOf(r)] }), after
}

// changeRules makes one command of all rules, so that no grant applies without its denials.
func (c *controller) changeRules(change func(shard.Client, []access.Rule, func(error)), list []access.Rule, done func(error)) {
	if len(list) == 0 {
		done(nil)
		return
	}
	change(shard.NoClient, list, c.after(func(err error) {
		if err != nil {
			err = fmt.Errorf("copying the ACLs: %w", err)
		}
		done(err)
	}))
}
