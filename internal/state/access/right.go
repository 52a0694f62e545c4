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

// Route returns the rights that creating a route needs: to read its source, and the given right on its target.
func Route(source Resource, target Right) []Right { return []Right{{Consume, source}, target} }

// Require returns authorize's error for the first of the rights that it refuses, or nil.
func Require(needs []Right, authorize func(Right) error) error {
	for _, right := range needs {
		if err := authorize(right); err != nil {
			return err
		}
	}
	return nil
}
