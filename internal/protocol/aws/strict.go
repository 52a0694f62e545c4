package aws

// The reasons why settings that promise protection have no effect, for Call.Tolerate.
const (
	NoEncryption = "encryption has no effect, because nothing is encrypted at rest; encrypt the disk"
	NoPolicies   = "a resource policy has no effect, because only users' permissions and ACLs decide access"
)

// Strict reports whether Tolerate refuses. An operator's calls are never strict.
func (c *Call) Strict() bool { return c.exchange != nil && c.exchange.s.opts.Strict }

// Tolerate handles a request that earlier releases accept, although Amazon refuses it or it asks for a protection
// that this server lacks. With Options.Strict it returns the refusal, whose message it extends by the problem.
// Otherwise it returns nil, and logs each problem once for each service. problem must be a constant.
func (c *Call) Tolerate(service, problem string, refusal *Error) error {
	if c.exchange == nil {
		return nil
	}
	s := c.exchange.s
	if s.opts.Strict {
		return refusal.Say("%s (refused because aws.strict is set: %s)", refusal.Message, problem)
	}
	if _, logged := s.tolerated.LoadOrStore([2]string{service, problem}, true); !logged {
		s.log.Warn("a request was accepted that aws.strict would refuse; further ones of its kind are not logged",
			"service", service, "detail", problem, "user", c.Caller.String(), "client", c.exchange.r.RemoteAddr)
	}
	return nil
}
