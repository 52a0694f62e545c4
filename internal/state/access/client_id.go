package access

import (
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/regex"
)

const clientIDVariable = "{client_id}"

// ClientID is the value of {client_id} in the topic permissions of one connection. It caches the
// expanded permission, so only one goroutine may call AuthorizeKey with it.
type ClientID struct {
	quoted   string
	from     *TopicPermission // immutable, like its Snapshot
	expanded TopicPermission
}

// NewClientID takes the id as it appears in a routing key. It returns nil, which expands nothing, for
// an id that would act as a wildcard in a binding.
func NewClientID(id string) *ClientID {
	if strings.ContainsAny(id, "*#") {
		return nil
	}
	return &ClientID{quoted: regex.Quote(id)}
}

func (c *ClientID) expand(t *TopicPermission, user string) *TopicPermission {
	if c == nil {
		return t
	}
	if c.from != t {
		c.from, c.expanded = t, *t
		for _, p := range []*Pattern{&c.expanded.Write, &c.expanded.Read} {
			if strings.Contains(p.text, clientIDVariable) {
				*p = p.forUser(user, t.Tenant, clientIDVariable, c.quoted)
			}
		}
	}
	return &c.expanded
}
