package metadata

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// A topic can be addressed by its own name, by its Kafka name, and partition by partition as a
// Redis key. This file resolves the name that a client used, and authorizes the object under
// all of its names, so that the answer does not depend on the protocol. No function in this
// file takes a lock.

// AuthorizeUser returns nil if the user's rights, or its tags at the principal's entry point, allow
// action a on the object that r names, otherwise an error wrapping access.ErrDenied. If no object has
// the name, the name itself is checked, together with the deny rules for its futureNames. Reading a
// topic with diverged records also needs the right to read its original.
func (x *Metadata) AuthorizeUser(who access.Principal, a access.Action, r access.Resource) error {
	r.Tenant = shard.TenantKey(r.Tenant)
	if g := atomicptr.Load(&x.users).Granted(who, a, r.Type); g == access.DespiteDenials || g == access.UnlessDenied && !x.Denies(who, a, r) {
		return nil
	}
	if throughDefaultExchange(r) {
		return x.authorizeDefaultExchange(who, r)
	}
	t := x.resolve(r)
	if x.frozen.DeniesSNSTopic(who, a, r) {
		return access.Refusal(who, a, r)
	}
	err := cmp.Or(x.authorizeNames(who, a, r, t), x.frozen.IndirectRefusal(who, a, r, t))
	for _, original := range x.guards(a, t) {
		if err == nil {
			err = x.authorizeNames(who, a, original, x.resolve(original))
		}
	}
	return err
}

// guards returns the other topics on which an action on t must be allowed too.
func (x *Metadata) guards(a access.Action, t *shard.Topic) (originals []access.Resource) {
	for (a == access.Consume || a == access.Replay) && t != nil && t.Mirror.Original != "" {
		r := access.Resource{Tenant: shard.TenantKey(t.Tenant), Type: access.Topic, Name: t.Mirror.Original}
		if slices.Contains(originals, r) { // a source can send any name
			break
		}
		originals, t = append(originals, r), x.resolve(r)
	}
	return originals
}

// authorizeNames is AuthorizeUser for one object. t is the topic that r names, or nil.
func (x *Metadata) authorizeNames(who access.Principal, a access.Action, r access.Resource, t *shard.Topic) error {
	users := atomicptr.Load(&x.users)
	var buffer [3]string
	aliases := x.appendAliases(buffer[:0], t, r.Name)
	if t == nil {
		for _, name := range x.futureNames(r) {
			if other := (access.Resource{Type: access.Topic, Name: name}); users.Denies(who, a, other) {
				return users.Authorize(who, a, r, name)
			}
		}
	}
	if err := users.Authorize(who, a, r, aliases...); err != nil || a == access.Create {
		return err
	}
	for _, key := range x.deniedPartitions(users, who, t, r.Name) {
		partition := access.Resource{Type: access.Topic, Name: key, Naming: r.Naming}
		if err := users.Authorize(who, a, partition, append(aliases, r.Name)...); err != nil {
			return err
		}
	}
	return nil
}

// Denies reports whether a rule denies a user action a on the object that r names, under any of
// the object's names. It is for requests that need no permission on that object, but must still
// obey deny rules.
func (x *Metadata) Denies(who access.Principal, a access.Action, r access.Resource) bool {
	r.Tenant = shard.TenantKey(r.Tenant)
	if who.Name == "" {
		return false
	}
	if throughDefaultExchange(r) {
		return x.defaultExchangeDenial(who, r) != nil
	}
	denies := func(r access.Resource) bool { return x.deniesNames(who, a, r) }
	t := x.resolve(r)
	return denies(r) || x.frozen.DeniesSNSTopic(who, a, r) || x.frozen.IndirectRefusal(who, a, r, t) != nil ||
		slices.ContainsFunc(x.guards(a, t), denies)
}

// deniesNames is Denies for one object.
func (x *Metadata) deniesNames(who access.Principal, a access.Action, r access.Resource) bool {
	users, t := atomicptr.Load(&x.users), x.resolve(r)
	if t == nil {
		return users.Denies(who, a, r, x.futureNames(r)...)
	}
	var buffer [3]string
	return users.Denies(who, a, r, x.appendAliases(buffer[:0], t, r.Name)...) ||
		users.Denies(who, a, r, x.deniedPartitions(users, who, t, r.Name)...)
}

// futureNames returns the other names that would be affected if r, which does not exist, were
// created: the Kafka name that r would get and, if r has the form topic:{n}, the names of the
// topic whose partition Redis clients reach by that key today.
func (x *Metadata) futureNames(r access.Resource) (names []string) {
	if r.Type != access.Topic || r.Tenant != "" {
		return nil
	}
	if k := topic.Spelling(r.Name); k != "" && k != r.Name && x.Topic(k) == nil {
		names = append(names, k)
	}
	if name, _, ok := splitPartitionKey(r.Name); ok {
		names = x.appendAliases(append(names, name), x.node.Topics.ByName("", name), name)
	}
	return names
}

// AllowsWithoutRules reports whether the principal has a valid login and no access rule, for
// any principal, matches any name of the object that r names, or of its original.
func (x *Metadata) AllowsWithoutRules(who access.Principal, r access.Resource) bool {
	refuses := func(r access.Resource) bool { return !x.hasNoRules(who, r) }
	return !refuses(r) && !slices.ContainsFunc(x.guards(access.Consume, x.resolve(r)), refuses)
}

// hasNoRules is AllowsWithoutRules for one object.
func (x *Metadata) hasNoRules(who access.Principal, r access.Resource) bool {
	users, t := atomicptr.Load(&x.users), x.resolve(r)
	var buffer [3]string
	names := x.appendAliases(append(buffer[:0], r.Name), t, r.Name)
	return who.Name != "" && users.IsCurrent(who) && len(x.deniedPartitions(users, who, t, r.Name)) == 0 &&
		!slices.ContainsFunc(names, func(name string) bool { return users.HasRuleFor(r.Type, name) })
}

// deniedPartitions returns the Redis keys of t's partitions that appear in the principal's deny
// rules, if the request is for the whole topic. Protocols other than Redis cannot leave out one
// partition, so such a rule refuses their whole request.
func (x *Metadata) deniedPartitions(users *access.Snapshot, who access.Principal, t *shard.Topic, asked string) []string {
	if t == nil || !hasPartitionKeys(t) || shard.TenantKey(t.Tenant) != "" || asked != t.Name && strings.HasSuffix(asked, "}") {
		return nil
	}
	return slices.DeleteFunc(users.DeniedPartitionKeys(who, t.Name), func(key string) bool {
		owner := x.resolve(access.Resource{Type: access.Topic, Name: key, Naming: access.RedisKey})
		return owner == nil || owner.ID != t.ID
	})
}

// AccessVersion returns a number that changes whenever AuthorizeUser may answer differently:
// when rights change, and when a name resolves to another topic or exchange.
func (x *Metadata) AccessVersion() uint64 { return x.node.Routes.Version() }

// appendAliases appends all names of t except the one that the client asked for. t may be nil.
func (x *Metadata) appendAliases(dst []string, t *shard.Topic, asked string) []string {
	if t == nil {
		return dst
	}
	if t.Name != asked {
		dst = append(dst, t.Name)
	}
	if k := x.kafkaView(t); k != nil && k.Name != t.Name && k.Name != asked {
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
// topic:{n} stands for. t is nil unless that is a topic, not a queue or stream, and has partition n.
// The caller checks first that no topic has the key as its own name.
func (x *Metadata) PartitionByKey(tenant, key string) (t *shard.Topic, n int) {
	name, n, ok := splitPartitionKey(key)
	if !ok {
		return nil, 0
	}
	t = x.node.Topics.ByName(tenant, name)
	if t == nil || !hasPartitionKeys(t) || n >= len(t.Partitions) {
		return nil, 0
	}
	return t, n
}

// hasPartitionKeys reports whether Redis keys of the form topic:{n} stand for t's partitions.
// For a stream or queue such a key is an unrelated name, as Redis users expect.
func hasPartitionKeys(t *shard.Topic) bool { return t.Definition == nil }

// splitPartitionKey parses a key of the form name:{n}.
func splitPartitionKey(key string) (name string, n int, ok bool) {
	at := strings.LastIndex(key, ":{")
	if at < 0 || key[len(key)-1] != '}' {
		return "", 0, false
	}
	digits := key[at+2 : len(key)-1]
	number, err := strconv.ParseUint(digits, 10, 31)
	if err != nil || len(digits) > 1 && digits[0] == '0' { // no leading zeros, so each partition has one key
		return "", 0, false
	}
	return key[:at], int(number), true
}
