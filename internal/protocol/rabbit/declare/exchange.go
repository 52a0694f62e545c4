package declare

import (
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// reservedPrefix is the prefix of names reserved for the server.
const reservedPrefix = "amq."

// CheckExchange checks the name and the alternate exchange of a declaration. It checks no permissions.
func CheckExchange(b *broker.Broker, x *metadata.ExchangeSpec) error {
	if err := NotDefault(x.Name); err != nil {
		return err
	}
	if b.Metadata.Exchange(x.Tenant, x.Name) == nil && strings.HasPrefix(x.Name, reservedPrefix) {
		return refusal.New(refusal.AccessRefused, "exchange name '%s' contains reserved prefix 'amq.*'", x.Name)
	}
	v, ok := field.Table(x.Arguments).Get("alternate-exchange")
	if _, isText := v.Str(); ok && !isText {
		return refusal.New(refusal.PreconditionFailed, "invalid type '%s' for arg 'alternate-exchange' in exchange '%s' in vhost '%s'",
			field.TypeName(v.Tag), x.Name, x.Tenant)
	}
	return nil
}

// NotDefault refuses the default exchange.
func NotDefault(name string) error {
	if name == "" {
		return refusal.New(refusal.AccessRefused, "operation not permitted on the default exchange")
	}
	return nil
}

// CheckExchangeDeletion refuses to delete the exchanges that every vhost has.
func CheckExchangeDeletion(tenant, name string) error {
	if strings.HasPrefix(name, reservedPrefix) {
		return refusal.New(refusal.AccessRefused, "deletion of system exchange '%s' in vhost '%s' not allowed", name, tenant)
	}
	return NotDefault(name)
}

// CheckBinding refuses a binding of the default exchange, and a routing key that the user's topic
// permissions exclude. The caller checks the permissions on the source and the destination.
func CheckBinding(b *broker.Broker, who *access.Principal, x *metadata.Binding) error {
	if x.Source == "" || x.ToExchange && x.Destination == "" {
		return NotDefault("")
	}
	return AuthorizeKey(b, who, access.Consume, x.Tenant, x.Source, x.Key)
}

// AuthorizeKey checks the topic permissions for a routing key. The caller checks the action on the exchange.
func AuthorizeKey(b *broker.Broker, who *access.Principal, a access.Action, tenant, exchange, key string) error {
	if x := b.Metadata.Exchange(tenant, exchange); x == nil || x.Type != "topic" {
		return nil
	}
	r := access.Resource{Tenant: tenant, Type: access.Exchange, Name: exchange}
	if b.Metadata.AuthorizeKey(*who, a, r, key) != nil {
		return refusal.New(refusal.AccessRefused, "access to topic '%s' in exchange '%s' in vhost '%s' refused for user '%s'",
			key, exchange, tenant, who.Name)
	}
	return nil
}
