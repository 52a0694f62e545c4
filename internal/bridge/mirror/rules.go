package mirror

import (
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// allUsers is the Spec.ACLUsers with which a grant to all of the source's users applies to all users here.
const allUsers = ".*"

// RuleKey returns the key of an ACL that was copied from a Kafka.
func RuleKey(r access.Rule) Key {
	r.Host = access.CanonicalHost(r.Host)
	return KeyOf("acls", r.String())
}

// rulesList names the list of the ACLs that a mirror has copied.
func rulesList(id job.ID) string { return fmt.Sprintf("acls-%d", id) }

// copyRules adds the source's ACLs, and removes those that the source has lost since the last copy.
// Other rules of this cluster stay.
func (c *controller) copyRules() {
	if !c.spec.ACLs || !c.startRefresh(&c.acls) {
		return
	}
	end := func(err error) { c.endRefresh(&c.acls, rules, err) }
	unlessFailed := func(next func()) func(error) {
		return func(err error) {
			if err != nil {
				end(err)
			} else {
				next()
			}
		}
	}
	c.source.Rules(confirmed(c, func(all []access.Rule, err error) {
		var wanted []access.Rule
		if err == nil {
			wanted, c.report.HeldBack, err = c.selection.rules(all, c.broker.Metadata.Users())
		}
		if err != nil {
			end(err)
			return
		}
		list := rulesList(c.env.Job.ID)
		added, removed, owned := ruleChanges(c.broker.Metadata.OwnRules(), wanted, LoadOwned(c.broker, list))
		c.changeRules(c.broker.Metadata.DeleteRules, removed, unlessFailed(func() {
			// A rule is listed before it is added, so that a crash does not leave it without an owner.
			SaveOwned(c.broker, list, owned, c.after(unlessFailed(func() { c.changeRules(c.broker.Metadata.PutRules, added, end) })))
		}))
	}))
}

// rules returns the rules that stand for the source's ACLs here, and some of the users whose grants are held back.
// A user here may be someone else than the source's user of that name, so only the selected names get rights. That
// includes names without a stored user, which a token or certificate can have. Denials give no rights, and are all kept.
func (s selection) rules(all []access.Rule, users []*access.User) (wanted []access.Rule, heldBack []string, err error) {
	held := map[string]bool{}
	users = slices.DeleteFunc(slices.Clone(users), func(u *access.User) bool { return u.Name == access.Any || !s.users.MatchString(u.Name) })
	for _, r := range all {
		switch {
		case r.Deny, r.PrincipalType != "", s.allUsers, r.Principal != access.Any && s.users.MatchString(r.Principal):
			wanted = append(wanted, r)
		case r.Principal == access.Any:
			held[access.Any] = true
			for _, u := range users {
				r.Principal = u.Name
				wanted = append(wanted, r)
			}
		default:
			held[r.Principal[:min(len(r.Principal), maxListedName)]] = true
		}
		if len(wanted) > MaxRules {
			return nil, nil, fmt.Errorf("a mirror copies at most %d ACLs, and one for all users counts once for each of --acl-users", MaxRules)
		}
	}
	heldBack = slices.Sorted(maps.Keys(held))
	return wanted, heldBack[:min(len(heldBack), maxListed)], nil
}

// ruleChanges compares the rules here with the source's. before and after are the keys of the
// source's rules at the last copy and now.
func ruleChanges(here, wanted []access.Rule, before map[Key]bool) (added, removed []access.Rule, after map[Key]bool) {
	after = map[Key]bool{}
	present := map[Key]bool{}
	for _, r := range here {
		present[RuleKey(r)] = true
	}
	for _, r := range slices.SortedFunc(slices.Values(wanted), access.Rule.Compare) {
		key := RuleKey(r)
		after[key] = true
		if !present[key] {
			added = append(added, r)
		}
	}
	stays := func(r access.Rule) bool {
		key := RuleKey(r)
		return !before[key] || after[key]
	}
	return added, slices.DeleteFunc(slices.Clone(here), stays), after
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
