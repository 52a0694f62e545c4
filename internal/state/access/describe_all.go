package access

// DescribesAll reports whether who may describe every topic of a tenant, whatever its name.
// It answers false where only judging each name could tell.
func (s *Snapshot) DescribesAll(who Principal, tenant string) bool {
	u := s.User(who.Name)
	if u == nil || !s.isCurrent(who, u) || tenant == "" && s.rules.Len() > 0 {
		return false
	}
	p := u.Permission(tenant)
	return p != nil && (p.Configure.re == nil || p.Read.re == nil || p.Write.re == nil)
}
