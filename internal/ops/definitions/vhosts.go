package definitions

import (
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/state/parameter"
)

// Vhost is a vhost, in answers and in definitions.
type Vhost struct {
	Name        string         `json:"name"`
	Description string         `json:"description"`
	Tags        []string       `json:"tags"`
	QueueType   string         `json:"default_queue_type,omitempty"`
	Metadata    map[string]any `json:"metadata"`
	Protected   bool           `json:"protected_from_deletion,omitempty"`
	Tracing     bool           `json:"tracing"`
}

// Vhosts returns all vhosts by name.
func Vhosts(b *broker.Broker) map[string]Vhost {
	all := make(chan map[string]Vhost, 1)
	b.Metadata.DescribeTenants(func(names []string, infos []metadata.TenantInfo) {
		m := map[string]Vhost{}
		for i, name := range names {
			v := Vhost{Name: name, Description: infos[i].Description, QueueType: infos[i].QueueType, Tags: []string{}}
			if infos[i].Tags != "" {
				v.Tags = strings.Split(infos[i].Tags, ",")
			}
			v.Metadata = map[string]any{"description": v.Description, "tags": v.Tags}
			v.Protected = b.Metadata.TenantProtected(name)
			if v.Protected {
				v.Metadata[parameter.Protected] = true
			}
			m[name] = v
		}
		all <- m
	})
	return <-all
}

// info returns a definition's vhost metadata. Depending on the RabbitMQ version, the fields are
// at the top level or under "metadata".
func (v *Vhost) info() metadata.TenantInfo {
	info := metadata.TenantInfo{Description: v.Description, Tags: strings.Join(v.Tags, ","), QueueType: v.QueueType}
	if text, ok := v.Metadata["description"].(string); ok && info.Description == "" {
		info.Description = text
	}
	if info.Tags == "" {
		info.Tags = strings.Join(TagList(v.Metadata["tags"]), ",")
	}
	if text, ok := v.Metadata["default_queue_type"].(string); ok && info.QueueType == "" && text != "undefined" {
		info.QueueType = text
	}
	return info
}

// TagList parses tags, given as a JSON list or as a comma-separated string.
func TagList(v any) (list []string) {
	switch v := v.(type) {
	case string:
		for t := range strings.SplitSeq(v, ",") {
			t = strings.TrimSpace(t)
			if t != "" {
				list = append(list, t)
			}
		}
	case []any:
		for _, t := range v {
			if s, ok := t.(string); ok && s != "" {
				list = append(list, s)
			}
		}
	}
	return list
}
