package route

import (
	"errors"
	"fmt"
	"strings"
)

// Command errors, for errors.Is. The wrapping error has the message for users.
var (
	// ErrUnknownTenant: no tenant of this name.
	ErrUnknownTenant = errors.New("no such tenant")
	// ErrDefaultTenant refuses to delete the default tenant.
	ErrDefaultTenant = errors.New("the default tenant cannot be deleted")
	// ErrUnknownExchange and ErrUnknownQueue are wrapped by NotFoundErrors.
	ErrUnknownExchange = errors.New("no such exchange")
	ErrUnknownQueue    = errors.New("no such queue")
	// ErrUnknownType: no exchange type of this name.
	ErrUnknownType = errors.New("unknown exchange type")
	// ErrReserved rejects declaring, deleting or binding a predeclared exchange.
	ErrReserved = errors.New("reserved")
	// ErrInvalidName refuses a name that is empty, too long or not UTF-8.
	ErrInvalidName = errors.New("invalid name")
	// ErrInvalidArgument refuses arguments that are malformed or out of range.
	ErrInvalidArgument = errors.New("invalid argument")
	// ErrNotEquivalent is wrapped by NotEquivalentErrors.
	ErrNotEquivalent = errors.New("declared differently")
	// ErrUnknownPolicy: no policy of this name.
	ErrUnknownPolicy = errors.New("no such policy")
	// ErrUnknownBinding: no binding has this number.
	ErrUnknownBinding = errors.New("no such binding")
	// ErrStale: the arguments to be altered have changed since they were read.
	ErrStale = errors.New("the arguments have changed")
	// ErrInUse refuses to delete an exchange that is the source of a binding.
	ErrInUse = errors.New("in use")
	// ErrTooMany rejects a command that would exceed a limit in limits.go.
	ErrTooMany = errors.New("limit reached")
	// ErrLocked: the queue is exclusive to another session.
	ErrLocked = errors.New("exclusive to another session")
	// ErrInternal: clients may not publish to the exchange.
	ErrInternal = errors.New("the exchange is internal")
)

// DefaultTenantName is the display name of the default tenant, whose name in this package is
// "".
const DefaultTenantName = "/"

// TenantName returns a tenant's name as it is shown.
func TenantName(tenant string) string {
	if tenant == "" {
		return DefaultTenantName
	}
	return tenant
}

// refusal is an error in RabbitMQ's words that wraps one of the above.
type refusal struct {
	text string
	is   error
}

func refuse(is error, format string, args ...any) error {
	return &refusal{fmt.Sprintf(format, args...), is}
}

func (e *refusal) Error() string { return e.text }
func (e *refusal) Unwrap() error { return e.is }

// UnknownSettingsError lists the keys that a policy or operator policy may not set. It
// wraps ErrInvalidArgument.
type UnknownSettingsError struct{ Names []string }

// Error lists the unknown keys.
func (e *UnknownSettingsError) Error() string {
	return "not recognised as policy settings: " + strings.Join(e.Names, ", ")
}

// Unwrap returns ErrInvalidArgument.
func (e *UnknownSettingsError) Unwrap() error { return ErrInvalidArgument }

// NotFoundError identifies a missing queue or exchange.
type NotFoundError struct {
	// What is "queue" or "exchange"; Name and Tenant identify it.
	What, Name, Tenant string
}

// Error returns RabbitMQ's message.
func (e *NotFoundError) Error() string {
	return fmt.Sprintf("no %s '%s' in vhost '%s'", e.What, e.Name, TenantName(e.Tenant))
}

// Unwrap returns ErrUnknownQueue or ErrUnknownExchange.
func (e *NotFoundError) Unwrap() error {
	if e.What == "queue" {
		return ErrUnknownQueue
	}
	return ErrUnknownExchange
}

// NotEquivalentError names the field in which a declaration differs from the existing
// object.
type NotEquivalentError struct {
	What, Name, Tenant string // as in NotFoundError
	// Field is what differs: durable, auto_delete, internal, type or an
	// argument's name.
	Field string
	// Received and Current are the values as RabbitMQ writes them.
	Received, Current string
}

// Error returns RabbitMQ's message.
func (e *NotEquivalentError) Error() string {
	return fmt.Sprintf("inequivalent arg '%s' for %s '%s' in vhost '%s': received %s but current is %s",
		e.Field, e.What, e.Name, TenantName(e.Tenant), e.Received, e.Current)
}

// Unwrap returns ErrNotEquivalent.
func (e *NotEquivalentError) Unwrap() error { return ErrNotEquivalent }
