package route

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/regex"
)

// Policy supplies settings for a tenant's queues and exchanges whose names match. Only
// the matching policy with the highest priority applies. Operator policies are ranked
// separately and cap the values of declarations and other policies. It is immutable.
type Policy struct {
	Tenant, Name string
	Operator     bool
	// Pattern is a regular expression that matches somewhere in a name.
	Pattern string
	// ApplyTo is queues, classic_queues, quorum_queues, streams, exchanges or all.
	ApplyTo  string
	Priority int32
	// Definition holds the settings, named as in policyKeys.
	Definition Table
	// Author is the user whose rights limit the policy's routes, or "".
	Author string

	re *regex.Expr
}

// The kinds of values in a policy.
const (
	wantCount    = iota // an integer, not negative
	wantPositive        // an integer above 0
	wantInteger
	wantText
	wantOverflow
	wantAge
	wantPattern
	wantAnything
)

// policyKeys lists the settings that a policy can have, with their value types. Operator
// policies may set only limits.
var policyKeys = map[string]struct {
	want     int
	operator bool
}{
	"message-ttl":             {wantCount, true},
	"expires":                 {wantPositive, true},
	"max-length":              {wantCount, true},
	"max-length-bytes":        {wantCount, true},
	"overflow":                {wantOverflow, true},
	"delivery-limit":          {wantInteger, true},
	"consumer-timeout":        {wantCount, true},
	"dead-letter-exchange":    {wantText, false},
	"dead-letter-routing-key": {wantText, false},
	"dead-letter-strategy":    {wantAnything, false}, // logged policies may have any value
	"alternate-exchange":      {wantText, false},

	// Stream settings, in addition to max-length-bytes.
	"max-age":                       {wantAge, true},
	"stream-max-segment-size-bytes": {wantCount, false},

	// Federation settings; a policy may have only one of the three.
	"federation-upstream":         {wantText, false},
	"federation-upstream-set":     {wantText, false},
	"federation-upstream-pattern": {wantPattern, false},

	// Polylog's extensions.
	"retention-ms":    {wantInteger, false},
	"rate-limit":      {wantCount, true},
	"in-flight-limit": {wantCount, true},
	"retry-first-ms":  {wantCount, false},
	"retry-cap-ms":    {wantCount, false},
	"retry-factor":    {wantCount, false}, // in thousandths, like retry-jitter
	"retry-jitter":    {wantCount, false},
	"retry-attempts":  {wantCount, false},

	// RabbitMQ's storage and placement settings; accepted and ignored.
	"queue-mode":               {wantAnything, false},
	"queue-version":            {wantAnything, true},
	"max-in-memory-length":     {wantAnything, true},
	"max-in-memory-bytes":      {wantAnything, true},
	"stream-filter-size-bytes": {wantAnything, false},
	"queue-leader-locator":     {wantAnything, false},
	"queue-master-locator":     {wantAnything, false},
	"target-group-size":        {wantAnything, true},
	"initial-cluster-size":     {wantAnything, false},
	"ha-mode":                  {wantAnything, true},
	"ha-params":                {wantAnything, true},
	"ha-sync-mode":             {wantAnything, true},
	"ha-sync-batch-size":       {wantAnything, false},
	"ha-promote-on-shutdown":   {wantAnything, false},
	"ha-promote-on-failure":    {wantAnything, false},
}

func validValue(want int, v Value) bool {
	n, isInteger := v.Integer()
	text, isText := v.Text()
	switch want {
	case wantCount:
		return isInteger && n >= 0
	case wantPositive:
		return isInteger && n > 0
	case wantInteger:
		return isInteger
	case wantText:
		return isText && len(text) <= MaxNameLen
	case wantAge:
		_, ok := ParseAge(text)
		return isText && ok
	case wantPattern:
		_, err := regex.Compile(text)
		return isText && len(text) <= MaxPatternLen && err == nil
	case wantOverflow:
		return isText && (text == "drop-head" || text == "reject-publish" || text == "reject-publish-dlx")
	}
	return true
}

// What a policy applies to.
const (
	ToQueues    = "queues"
	ToClassic   = "classic_queues"
	ToQuorum    = "quorum_queues"
	ToStreams   = "streams"
	ToExchanges = "exchanges"
	ToAll       = "all"
)

// interpret compiles the pattern and validates the rest. Errors: ErrInvalidName,
// ErrInvalidArgument.
func (p *Policy) interpret() error {
	if err := checkName(p.Name); err != nil {
		return err
	}
	if len(p.Pattern) > MaxPatternLen || len(p.Definition) > MaxTableLen || len(p.Author) > MaxNameLen {
		return fmt.Errorf("%w: the policy is too long", ErrInvalidArgument)
	}
	if !slices.Contains([]string{ToQueues, ToClassic, ToQuorum, ToStreams, ToExchanges, ToAll}, p.ApplyTo) {
		return refuse(ErrInvalidArgument, "apply-to '%s' not recognised", p.ApplyTo)
	}
	var err error
	if p.re, err = regex.Compile(p.Pattern); err != nil {
		return fmt.Errorf("%w: the pattern: %w", ErrInvalidArgument, err)
	}
	if err := p.Definition.Check(); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalidArgument, err)
	}
	if len(p.Definition) == 0 {
		return refuse(ErrInvalidArgument, "no policy provided")
	}
	federations := 0
	var unknown []string
	for name, v := range p.Definition.All() {
		if strings.HasPrefix(string(name), "federation-") {
			federations++
		}
		key, ok := policyKeys[string(name)]
		switch {
		case !ok || p.Operator && !key.operator:
			unknown = append(unknown, string(name))
		case !validValue(key.want, v):
			return refuse(ErrInvalidArgument, "'%s' is not a valid value of the policy setting '%s'", v.text(), name)
		}
	}
	if unknown != nil {
		return &UnknownSettingsError{unknown}
	}
	if federations > 1 {
		return refuse(ErrInvalidArgument, "cannot specify federation-upstream, federation-upstream-set or federation-upstream-pattern together")
	}
	return nil
}

// RoutesThrough reports whether the policy sends messages to an exchange of the given name, or would give that
// exchange an alternate exchange or an upstream.
func (p *Policy) RoutesThrough(exchange string) bool {
	if _, alternate := p.Definition.Lookup("alternate-exchange"); (alternate || p.Federates()) && p.applies(exchange, ToExchanges) {
		return true
	}
	return p.Definition.Text("alternate-exchange") == exchange || p.Definition.Text("dead-letter-exchange") == exchange
}

// Federates reports whether the policy selects upstreams.
func (p *Policy) Federates() bool {
	for key := range p.Definition.All() {
		if strings.HasPrefix(string(key), "federation-upstream") {
			return true
		}
	}
	return false
}

// Target returns the alternate exchange that the policy gives to exchanges, or else the dead-letter exchange that it
// gives to queues. It is "" for none, and for the default exchange.
func (p *Policy) Target(ofExchanges bool) string {
	switch {
	case p.ApplyTo != ToAll && ofExchanges != (p.ApplyTo == ToExchanges):
		return ""
	case ofExchanges:
		return p.Definition.Text("alternate-exchange")
	}
	return p.Definition.Text("dead-letter-exchange")
}

// Matches reports whether the pattern of a stored policy matches a name.
func (p *Policy) Matches(name string) bool { return p.re.Match(name) }

// applies reports whether the policy matches a name and kind (ToExchanges or a queue
// type).
func (p *Policy) applies(name, kind string) bool {
	return (p.ApplyTo == ToAll || p.ApplyTo == kind || p.ApplyTo == ToQueues && kind != ToExchanges) && p.re.Match(name)
}

// policyKey is what names a policy.
type policyKey struct {
	operator     bool
	tenant, name string
}

func (p *Policy) key() policyKey { return policyKey{p.Operator, p.Tenant, p.Name} }

// equal reports whether two policies say the same.
func (p *Policy) equal(o *Policy) bool {
	return p.key() == o.key() && p.Pattern == o.Pattern && p.ApplyTo == o.ApplyTo &&
		p.Priority == o.Priority && p.Author == o.Author && bytes.Equal(p.Definition, o.Definition)
}
