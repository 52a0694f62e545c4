package connect

import "github.com/polylog-mq/polylog/internal/bridge/connect/plugin"

// checkClaim refuses a configuration that needs what another connector has; see plugin.Exclusive. A deleted
// connector has nothing, so that a new one can take over from it.
func (s *Service) checkClaim(u *setup, tenant, name string) {
	own, claims := u.connector.(plugin.Exclusive)
	if !claims {
		return
	}
	setting, what := own.Claim()
	for _, c := range s.All() {
		if c.spec.Deleted != 0 || c.Tenant() == tenant && c.Name() == name || s.Class(c.spec.Config[className]) != u.class {
			continue
		}
		if other, _, err := instance[plugin.Exclusive](s, c); err == nil {
			if _, theirs := other.Claim(); theirs == what {
				u.refuse(setting, "%s belongs to the connector %q: choose another, or delete that connector", u.redact(what), c.Name())
			}
		}
	}
}
