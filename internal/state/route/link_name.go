package route

import "strings"

// A federation link names its queue and exchanges at the upstream as RabbitMQ does: LinkPrefix, the federated
// exchange, linkArrow and the downstream.
const (
	LinkPrefix = "federation: "
	linkArrow  = " -> "
)

// LinkName returns the name of a federation link's queue at its upstream. Its exchanges add a suffix to it.
func LinkName(exchange, downstream string) string {
	return LinkPrefix + exchange + linkArrow + downstream
}

// LinkedExchange returns the exchange in a LinkName, or "" for any other name.
func LinkedExchange(name string) string {
	if rest, ok := strings.CutPrefix(name, LinkPrefix); ok {
		if exchange, _, ok := strings.Cut(rest, linkArrow); ok {
			return exchange
		}
	}
	return ""
}

// ExchangeBehind returns the exchange in a LinkName, and any other name as it is.
func ExchangeBehind(name string) string {
	if linked := LinkedExchange(name); linked != "" {
		return linked
	}
	return name
}
