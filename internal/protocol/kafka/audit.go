package kafka

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/security/audit"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Audit entries are derived from the permissions that a handler checks, so a new operation
// needs no audit code of its own. Reflection is used only for calls that change definitions.

// allows reports whether the caller may perform action a on the named resource of type t. The
// operation's row in api.go must list (a, t). A refusal is audited now, a change when the call
// is answered.
func (c *call) allows(a access.Action, t access.Type, name string) bool {
	if !c.may(a, t, name) {
		c.server.opts.Audit.Denied(c.entry(c.api.name, audit.Of(t, name), "may not "+a.String()+" it"))
		return false
	}
	if audit.Changes(a) {
		c.changes(audit.Of(t, name))
	}
	return true
}

// may is like allows, without auditing. It is for checks that filter rather than refuse, as in
// listings.
func (c *call) may(a access.Action, t access.Type, name string) bool {
	return c.server.authorize(c, a, t, name) == nil
}

// changes records an object that the call modifies, for the audit log. Handlers that check only
// a cluster-wide permission call it to name the actual object, which then replaces the cluster
// in the audit entry.
func (c *call) changes(target string) {
	if len(c.targets) == 1 && c.targets[0] == audit.Of(access.Cluster, "") {
		c.targets = c.targets[:0]
	}
	c.targets = append(c.targets, target)
}

func (s *session) entry(operation, target, failure string) audit.Entry {
	return audit.Entry{Protocol: protocolName, Who: s.principal, Operation: operation, Target: target, Error: failure}
}

// auditChanges writes a line for each target of an answered call.
func (c *call) auditChanges() {
	if len(c.targets) == 0 || validatesOnly(c.request) {
		return
	}
	failure := ""
	if codes := errorCodes(reflect.ValueOf(c.response).Elem(), nil); codes != nil {
		failure = fmt.Sprint("the response has the error codes ", codes)
	}
	slices.Sort(c.targets)
	for _, target := range slices.Compact(c.targets) {
		c.server.opts.Audit.Changed(c.entry(c.api.name, target, failure))
	}
}

func validatesOnly(req kmsg.Request) bool {
	if req == nil {
		return false
	}
	field := reflect.ValueOf(req).Elem().FieldByName("ValidateOnly")
	return field.IsValid() && field.Bool()
}

// errorCodes appends the error codes anywhere in a part of a response, each once.
func errorCodes(v reflect.Value, codes []int64) []int64 {
	if code := v.FieldByName("ErrorCode"); code.IsValid() && code.Int() != 0 && !slices.Contains(codes, code.Int()) {
		codes = append(codes, code.Int())
	}
	for _, list := range v.Fields() {
		if list.Kind() == reflect.Slice && list.Type().Elem().Kind() == reflect.Struct {
			for j := range list.Len() {
				codes = errorCodes(list.Index(j), codes)
			}
		}
	}
	return codes
}
