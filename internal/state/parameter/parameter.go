// Package parameter stores RabbitMQ-style runtime parameters: those of a component in a tenant,
// global parameters, and the limits of tenants and users. Values are JSON, and this package
// interprets only the limits.
//
// State belongs to the metadata group. The values that it returns are immutable.
package parameter

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/immutable"
)

// Key names a parameter.
type Key struct {
	// Component is Global, one of the constants below, or any other name.
	Component string
	// Tenant is "" for the default tenant, and for parameters without a tenant.
	Tenant string
	Name   string
}

// The components that Polylog interprets.
const (
	// Global is the component of global parameters.
	Global = ""
	// TenantLimits is the component of a tenant's limits (RabbitMQ: vhost-limits):
	// MaxConnections and MaxQueues.
	TenantLimits = "vhost-limits"
	// UserLimits is the component of a user's limits: MaxConnections and MaxChannels. The key's
	// Tenant field holds the user's name.
	UserLimits = "user-limits"
	// TenantMetadata holds a tenant's flags: Protected.
	TenantMetadata = "vhost-metadata"
)

// Protected is the parameter that prevents a tenant's deletion.
const Protected = "protected_from_deletion"

// The names of limits.
const (
	MaxConnections = "max-connections"
	MaxChannels    = "max-channels"
	MaxQueues      = "max-queues"
)

// limits lists the valid names for each limit component.
var limits = map[string][]string{
	TenantLimits: {MaxConnections, MaxQueues},
	UserLimits:   {MaxConnections, MaxChannels},
}

var (
	// ErrInvalid wraps what is wrong with a parameter.
	ErrInvalid = errors.New("invalid parameter")
	// ErrUnknown reports a parameter that does not exist.
	ErrUnknown = errors.New("unknown parameter")
	// ErrTooMany is returned when a cluster has MaxParameters.
	ErrTooMany = errors.New("too many parameters")
)

// Parameter is a runtime parameter's key and value. It is immutable.
type Parameter struct {
	Key
	Value []byte // JSON
	// Author is the user whose rights limit what the parameter does, or "".
	Author string
}

// Snapshot is the parameters at one moment. It never changes and may be used from
// any goroutine.
type Snapshot struct {
	values immutable.Map[Key, value]
}

// value is a parameter's JSON and author and, for a limit, its parsed number.
type value struct {
	json    []byte
	author  string
	limit   int64
	isLimit bool
}

func (k *Key) hash() uint64 {
	return immutable.Hash(k.Component + "\x00" + k.Tenant + "\x00" + k.Name)
}

func (s *Snapshot) get(k Key) value {
	v, _ := immutable.Get(s.values, k.hash(), k)
	return v
}

// Value returns the value of a parameter, nil if there is none.
func (s *Snapshot) Value(k Key) []byte { return s.get(k).json }

// All returns all parameters, sorted by component, tenant and name.
func (s *Snapshot) All() []Parameter {
	list := make([]Parameter, 0, immutable.Len(s.values))
	for k, v := range immutable.All(s.values) {
		list = append(list, Parameter{k, v.json, v.author})
	}
	slices.SortFunc(list, func(a, b Parameter) int { return compare(a.Key, b.Key) })
	return list
}

// Limit returns a limit; ok is false when there is none.
func (s *Snapshot) Limit(k Key) (n int64, ok bool) {
	v := s.get(k)
	return v.limit, v.isLimit
}

func compare(a, b Key) int {
	return cmp.Or(cmp.Compare(a.Component, b.Component), cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Name, b.Name))
}

// check validates a parameter. Errors: ErrInvalid.
func (p *Parameter) check() error {
	switch {
	case p.Name == "" || len(p.Name) > MaxNameLen || len(p.Component) > MaxNameLen || len(p.Tenant) > MaxNameLen || len(p.Author) > MaxNameLen:
		return fmt.Errorf("%w: names have 1 to %d bytes", ErrInvalid, MaxNameLen)
	case len(p.Value) > MaxValueLen:
		return fmt.Errorf("%w: a value has at most %d bytes", ErrInvalid, MaxValueLen)
	case !json.Valid(p.Value):
		return fmt.Errorf("%w: the value of '%s' is not JSON", ErrInvalid, p.Name)
	}
	names, isLimit := limits[p.Component]
	if !isLimit {
		return nil
	}
	if !slices.Contains(names, p.Name) {
		return fmt.Errorf("%w: there is no limit '%s'", ErrInvalid, p.Name)
	}
	_, _, err := p.limit()
	return err
}

// limit parses the value of a limit. A negative value means no limit.
func (p *Parameter) limit() (n int64, is bool, err error) {
	if limits[p.Component] == nil {
		return 0, false, nil
	}
	if err := json.Unmarshal(p.Value, &n); err != nil {
		return 0, false, fmt.Errorf("%w: the limit '%s' is a whole number", ErrInvalid, p.Name)
	}
	return n, n >= 0, nil
}

// with returns a snapshot with a parameter changed; a nil value takes it away.
func (s *Snapshot) with(p Parameter) *Snapshot {
	if p.Value == nil {
		return &Snapshot{immutable.Delete(s.values, p.hash(), p.Key)}
	}
	v := value{json: p.Value, author: p.Author}
	if n, is, err := p.limit(); is && err == nil {
		v.limit, v.isLimit = n, true
	}
	return &Snapshot{immutable.Put(s.values, p.hash(), p.Key, v)}
}
