package sns

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Topic is an immutable view of an SNS topic; see metadata.IsSNSTopic.
type Topic struct{ *route.Exchange }

// TopicSpec describes an SNS topic to create.
type TopicSpec struct {
	Tenant, Name string
	// Region is the one that the envelopes of other protocols' messages name; "" is the default.
	Region string
	// Attributes have Amazon's names. A FIFO topic needs FifoTopic, and a name that ends in .fifo.
	Attributes, Tags map[string]string
	Trusts           metadata.Trust
}

// TopicChange is an atomic change of an SNS topic.
type TopicChange struct {
	// Attributes and Tags replace those of the same names. The value "" resets an attribute.
	Attributes, Tags map[string]string
	// Untag lists the keys of the tags to remove.
	Untag []string
}

// Attributes returns the attributes that were set, by Amazon's names, in a new map.
func (t *Topic) Attributes() map[string]string {
	all := map[string]string{}
	for name, value := range t.Arguments.SNSAttributes() {
		if name != tagsAttribute && name != route.Region {
			all[name] = value
		}
	}
	return all
}

// Tags returns the tags, in a new map.
func (t *Topic) Tags() map[string]string {
	var tags map[string]string
	if json.Unmarshal([]byte(t.Arguments.SNSAttribute(tagsAttribute)), &tags) != nil || tags == nil {
		return map[string]string{}
	}
	return tags
}

// asTopic returns nil unless the exchange, which may be nil, is an SNS topic.
func asTopic(x *route.Exchange) *Topic {
	if !metadata.IsSNSTopic(x) {
		return nil
	}
	return &Topic{x}
}

func checkTopicName(name string, fifo bool) error {
	const form = "must be made up of only uppercase and lowercase ASCII letters, numbers, underscores, and hyphens, and must be between 1 and %d characters long."
	switch {
	case metadata.IsSNSName(name) && strings.HasSuffix(name, ".fifo") == fifo:
		return nil
	case fifo:
		return invalid("Fifo Topic names must end with .fifo and "+form, route.MaxNameLen)
	}
	return invalid("Topic names "+form, route.MaxNameLen)
}

// Topic returns a tenant's SNS topic, nil if there is none of this name. It takes no lock.
func (x *Service) Topic(tenant, name string) *Topic {
	return asTopic(x.meta.Exchange(tenant, name))
}

// Topics returns a tenant's SNS topics, sorted by name. It takes no lock.
func (x *Service) Topics(tenant string) (all []*Topic) {
	for exchange := range x.meta.Exchanges(tenant) {
		if t := asTopic(exchange); t != nil {
			all = append(all, t)
		}
	}
	return all
}

// CreateTopic creates an SNS topic. An existing one stays as it is, and must have the attributes
// and tags that s names, or the error wraps ErrNotEquivalent. Other errors: ErrUnknownTenant,
// ErrInvalidArgument (also for a topic that a denial would not protect), ErrPolicy.
func (x *Service) CreateTopic(client shard.Client, s *TopicSpec, done func(created bool, err error)) {
	cmd, err := s.declaration()
	if err != nil {
		done(false, err)
		return
	}
	Hooks{x}.DeclareTopic(client, cmd, s.Trusts, done)
}

// Check returns the error with which CreateTopic refuses an invalid name, attribute or tag.
func (s *TopicSpec) Check() error {
	cmd, err := s.declaration()
	if err == nil {
		_, err = checkDeclaration(cmd)
	}
	return err
}

func (s *TopicSpec) declaration() (*route.DeclareExchange, error) {
	all, err := parseTopicAttributes(s.Attributes)
	if err != nil {
		return nil, err
	}
	if all[tagsAttribute], err = encodeTags(s.Tags); err != nil {
		return nil, err
	}
	all[route.Region] = cmp.Or(s.Region, sqsmessage.DefaultRegion) // always set, so that denials on topics cover it
	return &route.DeclareExchange{
		Tenant:    shard.TenantKey(s.Tenant),
		Name:      s.Name,
		Type:      route.Fanout.String(),
		Durable:   true,
		Arguments: route.Table(nil).WithSNSAttributes(all),
	}, nil
}

// parseTopicAttributes parses attributes that must have Amazon's names.
func parseTopicAttributes(given map[string]string) (map[string]string, error) {
	for _, own := range [...]string{tagsAttribute, route.Region} {
		if _, ok := given[own]; ok {
			return nil, invalid("AttributeName: there is no attribute %q", own)
		}
	}
	return topicRules.parse(given)
}

// checkDeclaration returns the parsed attributes of a declaration, if it describes an SNS topic.
func checkDeclaration(cmd *route.DeclareExchange) (map[string]string, error) {
	if cmd.Type != route.Fanout.String() || !cmd.Durable || cmd.AutoDelete || cmd.Internal {
		return nil, invalid("x-sns- arguments need a durable fanout exchange that is neither auto-delete nor internal")
	}
	all, err := topicRules.parse(cmd.Arguments.SNSAttributes())
	if err != nil {
		return nil, err
	}
	if cmd.Name != "" && route.Reserved(cmd.Name) {
		return nil, &refusal{"Name: names that start with amq. are reserved", route.ErrReserved}
	}
	fifo := all[route.FIFOTopic] == "true"
	return all, cmp.Or(checkTopicName(cmd.Name, fifo), checkFIFOAttributes(all, fifo))
}

func checkFIFOAttributes(all map[string]string, fifo bool) error {
	if !fifo && (all[route.ContentBasedDeduplication] == "true" || all[route.FIFOThroughputScope] != "") {
		return refusedParameter("Attributes", route.ErrInvalidArgument, "%s and %s can only be set for FIFO topics",
			route.ContentBasedDeduplication, route.FIFOThroughputScope)
	}
	return nil
}

// DeclareTopic implements metadata.SNS.
func (x Hooks) DeclareTopic(client shard.Client, cmd *route.DeclareExchange, trusts metadata.Trust, done func(created bool, err error)) {
	asked, err := checkDeclaration(cmd)
	if err != nil {
		done(false, err)
		return
	}
	x.group.ChangeRoutes(client, trusts, func() (route.Command, error) {
		r, err := x.group.Routes().CheckDeclare(cmd)
		switch {
		case err != nil:
			return nil, err
		case r.Created:
			return cmd, nil
		}
		return nil, x.sameTopic(asked, r.Exchange)
	}, func(r route.Result, err error) {
		if err == nil && r.Exchange != nil && !r.Created { // a concurrent declaration came first
			err = x.sameTopic(asked, r.Exchange)
		}
		done(r.Created, err)
	})
}

// sameTopic returns nil if an existing exchange is a topic with the attributes and tags that were
// asked for.
func (x *Service) sameTopic(asked map[string]string, exchange *route.Exchange) error {
	t := asTopic(exchange)
	if t == nil {
		return &refusal{"Name: an AMQP exchange that is no topic has this name; delete it, or choose another name", route.ErrNotEquivalent}
	}
	if err := x.CheckProtected(t); err != nil {
		return err
	}
	switch name := topicRules.differing(asked, t.Arguments); name {
	case "":
		return nil
	case tagsAttribute:
		return refusedParameter("Tags", route.ErrNotEquivalent, "Topic already exists with different tags")
	default:
		return refusedParameter("Attributes", route.ErrNotEquivalent, "Topic already exists with different attributes: %s", name)
	}
}

// AlterTopic changes a topic's attributes and tags. c must not be modified until done is called.
// Errors: ErrUnknownExchange, ErrInvalidArgument, ErrTooManyTags, ErrMirrored.
func (x *Service) AlterTopic(client shard.Client, t *Topic, c *TopicChange, done func(error)) {
	x.alterRoute(client, func() (route.Command, error) {
		now := x.group.Routes().ExchangeByID(t.ID)
		if now == nil {
			return nil, &route.NotFoundError{What: "exchange", Name: t.Name, Tenant: t.Tenant}
		}
		if err := x.meta.CopyRefusal(client, &route.DeleteExchange{Tenant: t.Tenant, Name: t.Name}); err != nil {
			return nil, err
		}
		all, err := c.appliedTo(&Topic{now})
		if err != nil {
			return nil, err
		}
		return alterExchange(now, now.Arguments.WithSNSAttributes(all))
	}, done)
}

// CopyTopic gives an existing exchange the SNS attributes in the arguments of s and no others, and
// keeps its bindings. It is for mirrors, whose source has allowed the change. Errors:
// ErrUnknownExchange, ErrInvalidArgument.
func (x *Service) CopyTopic(s *metadata.ExchangeSpec, done func(error)) {
	x.alterRoute(shard.NoClient, func() (route.Command, error) {
		now := x.group.Routes().Snapshot().Exchange(shard.TenantKey(s.Tenant), s.Name)
		if now == nil {
			return nil, &route.NotFoundError{What: "exchange", Name: s.Name, Tenant: shard.TenantKey(s.Tenant)}
		}
		all := s.Arguments.SNSAttributes()
		if len(all) > 0 {
			if _, err := checkDeclaration(s.Declaration()); err != nil {
				return nil, err
			}
		}
		return alterExchange(now, now.Arguments.WithSNSAttributes(all))
	}, done)
}

// alterExchange returns the command that gives an exchange the arguments, or nil if it has them.
func alterExchange(now *route.Exchange, arguments route.Table) (cmd route.Command, err error) {
	if !maps.Equal(arguments.SNSAttributes(), now.Arguments.SNSAttributes()) {
		cmd, err = &route.AlterExchange{ID: now.ID, Was: now.Arguments, Arguments: arguments}, checkSize(arguments)
	}
	return cmd, err
}

// appliedTo returns all attributes that the topic has after the change.
func (c *TopicChange) appliedTo(t *Topic) (map[string]string, error) {
	changed, err := parseTopicAttributes(c.Attributes)
	if err != nil {
		return nil, err
	}
	if value, ok := changed[route.FIFOTopic]; ok && (value == "true") != t.FIFO {
		return nil, invalid("%s: it cannot be changed after the topic is created", route.FIFOTopic)
	}
	all, tags := t.Attributes(), t.Tags()
	value, ok := changed[route.FIFOThroughputScope]
	if ok && value != route.ScopeMessageGroup && all[route.FIFOThroughputScope] == route.ScopeMessageGroup {
		return nil, invalid("%s: it cannot be changed back from %s", route.FIFOThroughputScope, route.ScopeMessageGroup)
	}
	maps.Copy(all, changed)
	maps.Copy(tags, c.Tags)
	for _, key := range c.Untag {
		delete(tags, key)
	}
	all[route.Region] = t.Arguments.SNSAttribute(route.Region)
	if all[tagsAttribute], err = encodeTags(tags); err != nil {
		return nil, err
	}
	if t.Arguments.SNSAttributes() != nil && route.Table(nil).WithSNSAttributes(all) == nil {
		all[route.Region] = sqsmessage.DefaultRegion // removing the last attribute must not lift denials
	}
	return all, checkFIFOAttributes(changed, t.FIFO)
}

// DeleteTopic deletes a topic with its subscriptions. The queues keep their messages. Errors:
// ErrMirrored.
func (x *Service) DeleteTopic(client shard.Client, t *Topic, done func(error)) {
	x.meta.DeleteExchange(client, t.Tenant, t.Name, false, done)
}

// alterRoute proposes the command that build returns. build runs on the metadata
// group's loop, and again if the arguments that it read have changed before the command is applied. It
// returns no command if there is nothing to change.
func (x *Service) alterRoute(client shard.Client, build func() (route.Command, error), done func(error)) {
	x.group.ChangeRoutes(client, nil, build, func(_ route.Result, err error) {
		if errors.Is(err, route.ErrStale) {
			x.alterRoute(client, build, done)
			return
		}
		done(err)
	})
}

// CheckProtected returns an error that wraps ErrInvalidArgument if a denial matches the topic's name, but has not applied
// to it because it has no SNS attributes. The denied user may then have bound to it. It takes no lock.
func (x *Service) CheckProtected(t *Topic) error {
	if !x.meta.Frozen().IsUnprotected(t.Exchange) {
		return nil
	}
	return invalid("'%s' is a plain AMQP exchange, so the denial on that name does not protect it. Delete it, or have an "+
		"administrator run `polylog sns alter %[1]s --tag reviewed=yes` and review its bindings, its alternate exchange and the routes to it", t.Name)
}
