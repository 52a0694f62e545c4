package metadata

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// outOfRange returns why no queue can take the value of a policy's key, or nil.
func outOfRange(key string, v route.Value) error {
	s := lease.DefaultSettings()
	mergeKey(&s, key, v, true, false)
	return s.Check()
}

// CheckPolicyRanges returns ErrInvalidArgument if a value of a policy is out of range. The proposer checks
// that, and the state machine does not, because earlier releases have logged such policies.
func CheckPolicyRanges(p *Policy) error {
	if p.Definition.Check() != nil {
		return nil // the state machine refuses a malformed table
	}
	for key, v := range p.Definition.All() {
		if err := outOfRange(string(key), v); err != nil {
			//nolint:errorlint // the request is at fault, not a queue's settings
			return fmt.Errorf("%w: the policy setting '%s' is out of range (%v)", route.ErrInvalidArgument, key, err)
		}
	}
	return nil
}
