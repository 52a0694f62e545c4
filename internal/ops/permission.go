package ops

import (
	"cmp"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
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
// everything, except through AsAMQPClient. Other users need the same permission as their clients do.
func (o *Operator) Authorize(a access.Action, on access.Type, name string) error {
	return o.authorizeRight(o.right(a, on, name))
}

func (o *Operator) right(a access.Action, on access.Type, name string) access.Right {
	return access.Right{Action: a, Resource: access.Resource{Tenant: o.Tenant, Type: on, Name: name}}
}

// principal returns Who with the Operator's entry point. Who itself lacks access.ViaOperator, since it is also handed
// to SQL, jobs and the registry, where tags grant nothing.
func (o *Operator) principal() access.Principal {
	who := o.Who
	who.Via = cmp.Or(who.Via, access.ViaOperator)
	return who
}

// authorizeRight is Authorize for any resource of the tenant.
func (o *Operator) authorizeRight(r access.Right) error { return o.decide(o.principal(), r) }

// require checks what a definition needs.
func (o *Operator) require(needs []access.Right) error {
	return access.Require(needs, o.authorizeRight)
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
	return o.decide(o.Who, o.right(a, on, name))
}

// decide asks the broker about each object that a right's name can stand for.
func (o *Operator) decide(who access.Principal, right access.Right) (err error) {
	a, r := right.Action, right.Resource
	who.Tenant = shard.TenantKey(o.Tenant)
	if o.viaManagement() { // it knows no Kafka names, and words its refusals as AMQP does
		if err := o.broker.Authorize(who, a, r); err != nil {
			return fromAMQP(refusal.Denied(who.Name, r, err))
		}
		return nil
	}
	r.Tenant = who.Tenant
	// Operations look a topic up by its own name or by its Kafka name. One name can therefore
	// refer to two different objects.
	byKafka := r.Tenant == "" && r.Type == access.Topic && r.Naming == access.OwnName && o.broker.Metadata.Topic(r.Name) != nil
	if !byKafka || o.broker.Metadata.TopicOf(o.Tenant, r.Name) != nil {
		err = o.broker.Authorize(who, a, r)
	}
	if r.Naming = access.KafkaName; byKafka && err == nil {
		err = o.broker.Authorize(who, a, r)
	}
	return err
}
