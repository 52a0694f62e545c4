package ops

import (
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// RequireAdministrator returns a Denied error unless the principal is an administrator.
func (o *Operator) RequireAdministrator() error {
	if o.broker.Authorize(o.Who, access.Admin, access.Resource{Type: access.Cluster}) != nil {
		return Errorf(Denied, "only administrators may do this; %s is not one", o.Who)
	}
	return nil
}

// Authorize returns a Denied error unless the principal may perform an action on an object of the
// tenant. Administrators may do everything, and users with the tag monitoring may describe
// everything. Other users need the same permission as their clients do.
func (o *Operator) Authorize(a access.Action, on access.Type, name string) error {
	return o.authorizeResource(a, access.Resource{Tenant: o.Tenant, Type: on, Name: name})
}

// authorizeResource is Authorize for any resource of the tenant.
func (o *Operator) authorizeResource(a access.Action, r access.Resource) error {
	if o.amqpClient {
		return o.authorizeAMQP(a, r)
	}
	if o.RequireAdministrator() == nil {
		return nil
	}
	if u := o.broker.Metadata.User(o.Who.Name); a == access.Describe && u != nil && u.HasTag("monitoring") {
		return nil
	}
	if r.Naming != access.OwnName {
		return o.broker.Authorize(o.Who, a, r)
	}
	return o.authorizeAsClient(a, r.Type, r.Name)
}

// MaySeeSettings reports whether a description may include the settings of a topic or group. As in
// Kafka, that needs a permission of its own, which the tag monitoring does not grant.
func (o *Operator) MaySeeSettings(on access.Type, name string) bool {
	return o.Authorize(access.DescribeConfigs, on, name) == nil
}

// authorizeAlter checks the permissions to change a topic's or stream's partitions and its
// settings, which are separate in Kafka and Kinesis.
func (o *Operator) authorizeAlter(name string, partitions, settings bool) (err error) {
	if partitions || !settings {
		err = o.Authorize(access.Alter, access.Topic, name)
	}
	if err == nil && settings {
		err = o.Authorize(access.AlterConfigs, access.Topic, name)
	}
	return err
}

// authorizeAsClient checks the permission that the principal's clients need. Tags grant nothing.
func (o *Operator) authorizeAsClient(a access.Action, on access.Type, name string) error {
	r := access.Resource{Tenant: o.Tenant, Type: on, Name: name}
	if o.Tenant == metadata.DefaultTenant {
		r.Tenant = ""
	}
	who := o.Who
	who.Tenant = r.Tenant
	// Operations look a topic up by its own name or by its Kafka name. One name can therefore
	// refer to two different objects.
	byKafka := r.Tenant == "" && on == access.Topic && o.broker.Metadata.Topic(name) != nil
	var err error
	if !byKafka || o.broker.Metadata.TopicOf(o.Tenant, name) != nil {
		err = o.broker.Authorize(who, a, r)
	}
	if r.Naming = access.KafkaName; byKafka && err == nil {
		err = o.broker.Authorize(who, a, r)
	}
	return err
}
