package refusal

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// NoQueue refuses an unknown queue.
func NoQueue(name, vhost string) *Error {
	return New(NotFound, "no queue '%s' in vhost '%s'", name, vhost)
}

// NoExchange refuses an unknown exchange.
func NoExchange(name, vhost string) *Error {
	return New(NotFound, "no exchange '%s' in vhost '%s'", name, vhost)
}

// Locked refuses another connection's exclusive queue.
func Locked(name, vhost string) *Error {
	return New(ResourceLocked, "cannot obtain exclusive access to locked queue '%s' in vhost '%s'. "+
		"It could be originally declared on another connection or the exclusive property value does not match that of the original declaration.",
		name, vhost)
}

// Denied returns the error for a user who lacks a permission on a queue or exchange. cause is the
// authorizer's error.
func Denied(user string, r access.Resource, cause error) error {
	if refused, ok := access.Refused(cause); ok && r.Naming == access.RoutingKey { // the queue, or the default exchange
		r.Type, r.Name = refused.Type, refused.Name
	}
	what := "queue"
	if r.Type == access.Exchange {
		what = "exchange"
	}
	var reason string
	if denial, ok := errors.AsType[*access.Explained](cause); ok {
		reason = ": " + denial.Reason
	}
	return New(AccessRefused, "access to %s '%s' in vhost '%s' refused for user '%s'%s", what, r.Name, r.Tenant, user, reason)
}
