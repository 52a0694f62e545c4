package access

// DescribesAll reports whether the principal may describe every topic of a tenant. It returns
// false if the answer depends on the topic's name, as it does with any deny rule.
func (s *Snapshot) DescribesAll(who Principal, tenant string) bool {
	u := s.User(who.Name)
	if !s.isCurrent(who, u) {
		return false
	}
	wildcard := grant{host: who.Host}
	for _, set := range [...]*ruleSet{s.ruleSet(principal{name: who.Name}), s.everybody} {
		if set == nil || tenant != "" { // rules are about the default tenant
			continue
		}
		if set.allowances < set.size {
			return false
		}
		wildcard.sum(set.grants(place{Topic, Literal, Any}))
	}
	if wildcard.allow&allowing[Describe] != 0 {
		return true
	}
	if u == nil {
		return false
	}
	p := u.Permission(tenant)
	return p != nil && (p.Configure.re == nil || p.Read.re == nil || p.Write.re == nil)
}
