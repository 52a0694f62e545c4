package aws

import (
	"strings"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/security/audit"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// protocolName is the name of this protocol in logs.
const protocolName = "aws"

// Authorizer returns nil if the principal may perform action a on resource r. It is safe for
// concurrent use.
type Authorizer interface {
	Authorize(who access.Principal, a access.Action, r access.Resource) error
}

// question is a permission that an operation has checked. The zero value means that none was
// checked.
type question struct {
	action   access.Action
	resource access.Resource
}

// Authorize returns nil if the caller may perform action a on resource r. Services check
// permissions through it, so that the audit log can name what was denied or changed. Only the
// request's own goroutine may call it.
func (c *Call) Authorize(by Authorizer, a access.Action, r access.Resource) error {
	var err error
	if !c.Find(func() bool { err = by.Authorize(c.Caller, a, r); return err == nil }) {
		c.denied = question{a, r}
	} else if audit.Changes(a) {
		c.change = question{a, r}
		err = c.AdmitChange(record.MetadataShard)
	}
	return err
}

// Changes declares that the operation changes the definition of r, although the permissions that
// it needs do not say so. The change is audited and admitted as by Authorize.
func (c *Call) Changes(r access.Resource) error {
	c.change = question{access.Alter, r}
	return c.AdmitChange(record.MetadataShard)
}

// AuthorizeListing refuses a list operation if the caller has no access key and is not trusted.
// Such a caller may see nothing, and an error explains that better than an empty list.
func (c *Call) AuthorizeListing(by Authorizer) error {
	if c.Caller.Name != "" || c.Caller.Loopback || c.Authorize(by, access.Describe, access.Resource{Type: access.Cluster}) == nil {
		return nil
	}
	return ErrAccessDenied.Say("Access to the list is denied.")
}

// audit records an operation that ended with err, if it was denied or changes definitions.
// Filtering a listing by the caller's permissions is not a denial.
func (x *exchange) audit(err error) {
	c, log := &x.call, x.s.opts.Audit
	entry := func(q question, failure string) audit.Entry {
		who := c.Caller
		who.Tenant = q.resource.Tenant
		return audit.Entry{
			Protocol: protocolName, Who: who, Operation: x.service.Name + ":" + x.operation.Name,
			Target: audit.Of(q.resource.Type, q.resource.Name), Error: failure,
		}
	}
	failure := ""
	if err != nil {
		failure = AsError(err).Type
	}
	switch {
	case c.denied.action != 0 && strings.HasPrefix(failure, "AccessDenied"):
		why := "may not " + c.denied.action.String() + " it"
		if c.Caller.NotLocal != "" {
			why += ": " + c.Caller.NotLocal
		}
		log.Denied(entry(c.denied, why))
	case c.change.action != 0:
		log.Changed(entry(c.change, failure))
	}
}

// failLogin audits a request whose signature is missing or wrong, and returns err after the
// login delay. An unknown key id is not logged: it may be a misplaced secret.
func (x *exchange) failLogin(err error) error {
	e := audit.Entry{Protocol: protocolName, Who: x.s.caller(x.r), Operation: "signature", Error: AsError(err).Type}
	if keys := x.s.opts.Keys; keys != nil {
		if key, known := keys.Key(x.call.Key); known {
			e.Who.Name, e.Target = key.User, "access key '"+x.call.Key+"'"
		}
	}
	x.s.opts.Audit.FailLogin(e, x.r.Context().Done())
	return err
}
