package metadata

import (
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// A topic can be addressed by its own name, by its Kafka name, and partition by partition as a
// Redis key. This file resolves whichever a client used and authorizes the object under all of
// them, so that the answer does not depend on the protocol. Nothing here takes a lock.

// AuthorizeUser returns nil if the user's rights allow action a on the object that r names,
// otherwise an error wrapping access.ErrDenied. A name that no object has is judged as it is.
func (x *Metadata) AuthorizeUser(who access.Principal, a access.Action, r access.Resource) error {
	r.Tenant = shard.TenantKey(r.Tenant)
	var buffer [2]string
	return x.users.Load().Authorize(who, a, r, x.aliases(buffer[:0], r)...)
}

// AllowsWithoutRules reports whether who has a valid login and no rule, for any principal,
// matches any name of the object that r names.
func (x *Metadata) AllowsWithoutRules(who access.Principal, r access.Resource) bool {
	users := x.users.Load()
	hasRule := func(name string) bool { return users.HasRuleFor(r.Type, name) }
	var buffer [2]string
	return who.Name != "" && users.IsCurrent(who) && !hasRule(r.Name) && !slices.ContainsFunc(x.aliases(buffer[:0], r), hasRule)
}

// AccessVersion changes whenever AuthorizeUser may answer differently: with the rights, and with
// the topics that names resolve to.
func (x *Metadata) AccessVersion() uint64 { return x.node.Routes.Version() }

// aliases appends the names of the object that r names, other than r.Name.
func (x *Metadata) aliases(dst []string, r access.Resource) []string {
	t := x.resolve(r)
	if t == nil {
		return dst
	}
	if t.Name != r.Name {
		dst = append(dst, t.Name)
	}
	if k := x.kafkaView(t); k != nil && k.Name != t.Name && k.Name != r.Name {
		dst = append(dst, k.Name)
	}
	return dst
}

// resolve returns the topic that r names, under its own name, or nil.
func (x *Metadata) resolve(r access.Resource) *shard.Topic {
	if r.Type != access.Topic {
		return nil
	}
	t := x.node.Topics.ByName(r.Tenant, r.Name)
	switch {
	case r.Naming == access.KafkaName && visible(t) == nil:
		if k := x.Topic(r.Name); k != nil {
			return x.node.Topics.ByUUID(k.UUID)
		}
	case r.Naming == access.RedisKey && t == nil:
		t, _ = x.PartitionByKey(r.Tenant, r.Name)
	}
	return t
}

// PartitionByKey returns the topic and the partition number that a Redis key of the form
// topic:{n} stands for. t is nil unless that topic has several partitions, and n is one of them.
// The caller checks first that no topic has the key as its own name.
func (x *Metadata) PartitionByKey(tenant, key string) (t *shard.Topic, n int) {
	at := strings.LastIndex(key, ":{")
	if at < 0 || key[len(key)-1] != '}' {
		return nil, 0
	}
	digits := key[at+2 : len(key)-1]
	number, err := strconv.ParseUint(digits, 10, 31)
	if err != nil || len(digits) > 1 && digits[0] == '0' { // one spelling for each partition
		return nil, 0
	}
	if t = x.node.Topics.ByName(tenant, key[:at]); t == nil || len(t.Partitions) < 2 || int(number) >= len(t.Partitions) {
		return nil, 0
	}
	return t, int(number)
}
