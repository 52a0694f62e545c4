package access

// Right is an action on a resource: what a request or a definition needs.
type Right struct {
	Action   Action
	Resource Resource
}

// PublishTo returns the right to publish to an exchange with a routing key; nil stands for any key.
// The key matters only at the default exchange, "", where it names a queue.
func PublishTo(tenant, exchange string, key *string) Right {
	switch {
	case exchange != "":
		return Right{Produce, Resource{Tenant: tenant, Type: Exchange, Name: exchange}}
	case key == nil:
		return Right{Produce, Resource{Tenant: tenant, Type: Exchange, Naming: AnyRoutingKey}}
	}
	return Right{Produce, Resource{Tenant: tenant, Type: Topic, Name: *key, Naming: RoutingKey}}
}
