package topic

import (
	"crypto/sha256"
	"fmt"

	"github.com/polylog-mq/polylog/internal/lib/page"
)

// KafkaName returns the name by which Kafka clients know the topic, "" if it has none.
func (t *Topic) KafkaName() string {
	if t.Alias != "" {
		return t.Alias
	}
	return usualKafkaName(t.Tenant, t.Name, t.Lease != nil)
}

// KafkaName returns the name that Kafka clients would use for the new topic if no other topic
// has that name. It returns "" if the topic will have no Kafka name.
func (c *CreateTopic) KafkaName() string { return usualKafkaName(c.Tenant, c.Name, c.Lease != nil) }

func usualKafkaName(tenant, name string, queue bool) string {
	if spelled := Spelling(name); tenant == "" && (!queue || spelled == name) {
		return spelled
	}
	return ""
}

// KafkaNameTaken reports whether a topic has this Kafka name.
func (c *Catalog) KafkaNameTaken(name string) bool {
	t := c.Lookup("", name)
	return t != nil && t.Alias == "" || c.derived[name] > 0
}

// aliasFor returns the Alias of a new topic. The rule is part of the log's format, and is
// documented in docs/reference/mapping.md.
func (c *Catalog) aliasFor(cmd *CreateTopic) string {
	usual := cmd.KafkaName()
	if !cmd.Distinct || usual == "" || !c.KafkaNameTaken(usual) {
		return ""
	}
	sum := sha256.Sum256([]byte(cmd.Name))
	first := fmt.Sprintf("%s-%x", usual[:min(len(usual), maxAliasStem)], sum[:4])
	alias := first
	for n := 2; c.KafkaNameTaken(alias); n++ {
		alias = fmt.Sprintf("%s-%d", first, n)
	}
	return alias
}

// countDerived adds n to the count of topics with t's Kafka name, unless that equals t.Name.
func (c *Catalog) countDerived(t *Topic, n int) {
	name := t.KafkaName()
	if name == "" || name == t.Name {
		return
	}
	c.derived[name] += n
	if c.derived[name] == 0 {
		delete(c.derived, name)
	}
}

// touchAlias marks the page of a topic's alias, if it has one.
func (c *Catalog) touchAlias(t *Topic) {
	if t.Alias != "" {
		page.Touch(c.pages, catalogPage{kind: pageAlias, topic: t.ID})
	}
}
