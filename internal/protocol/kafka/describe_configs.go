package kafka

import (
	"fmt"
	"iter"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// DescribeConfigs, key 32, versions 1-4.
//
// Returns every setting of a topic, since clients read, modify and write back the whole
// set. Each has its value, its source, the broker setting behind its default (the
// synonym), and its type and documentation (version 3). A null or empty list of names
// means all.
//
// For a group it returns every setting, even if the group does not exist. For a broker
// it returns the dynamic settings and some read-only ones that tools ask for; the empty
// name selects the cluster-wide defaults. Loggers and client metrics get an empty list.

// configEntry is one setting as clients are shown it.
type configEntry struct {
	name, value string
	source      kmsg.ConfigSource
	kind        kmsg.ConfigType
	doc         string
	readOnly    bool
	// synonyms are the sources of the value, in order of precedence.
	synonyms []synonym
}

type synonym struct {
	name, value string
	source      kmsg.ConfigSource
}

func describeConfigs(c *call, req *kmsg.DescribeConfigsRequest) {
	resp := kmsg.NewPtrDescribeConfigsResponse()
	for i := range req.Resources {
		asked := &req.Resources[i]
		answer := kmsg.NewDescribeConfigsResponseResource()
		answer.ResourceType, answer.ResourceName = asked.ResourceType, asked.ResourceName
		settings, code, message := c.settingsOf(asked.ResourceType, asked.ResourceName)
		answer.ErrorCode = code
		if code != errNone {
			answer.ErrorMessage = &message
		}
		for i := range settings {
			if s := &settings[i]; len(asked.ConfigNames) == 0 || slices.Contains(asked.ConfigNames, s.name) {
				answer.Configs = append(answer.Configs, s.describe(req))
			}
		}
		resp.Resources = append(resp.Resources, answer)
	}
	c.reply(resp)
}

// settingsOf returns all settings of a resource, or why it has none.
func (c *call) settingsOf(kind kmsg.ConfigResourceType, name string) (out []configEntry, code int16, message string) {
	switch kind {
	case kmsg.ConfigResourceTypeTopic:
		if !c.allows(access.DescribeConfigs, access.Topic, name) {
			return nil, errTopicAuthorizationFailed, "not allowed to describe the topic"
		}
		t := c.server.opts.Broker.Metadata.Topic(name)
		if t == nil {
			return nil, c.notFound(errUnknownTopicOrPartition), broker.ErrUnknownTopic.Error()
		}
		return c.topicSettings(t.Config, t.InheritsDefaults()), errNone, ""
	case kmsg.ConfigResourceTypeGroupConfig:
		if !c.allows(access.DescribeConfigs, access.Group, name) {
			return nil, errGroupAuthorizationFailed, "not allowed to describe the group"
		}
		set := c.server.opts.Broker.Metadata.DynamicSettings()
		own := set.Of(dynamic.Resource{Level: dynamic.Group, Name: name})
		return entriesOf(dynamic.GroupDefs(), own, kmsg.ConfigSourceGroupConfig, set), errNone, ""
	case kmsg.ConfigResourceTypeBroker:
		if !c.allows(access.DescribeConfigs, access.Cluster, "") {
			return nil, errClusterAuthorizationFailed, "not allowed to describe the cluster"
		}
		self := strconv.FormatUint(uint64(c.server.opts.Broker.NodeID()), 10)
		switch name {
		case "":
			return c.clusterSettings(), errNone, ""
		case self:
			return c.brokerSettings(self), errNone, ""
		}
		return nil, errInvalidRequest, fmt.Sprintf("this is broker %s, not %q", self, name)
	case kmsg.ConfigResourceTypeBrokerLogger, kmsg.ConfigResourceTypeClientMetrics:
		if !c.allows(access.DescribeConfigs, access.Cluster, "") {
			return nil, errClusterAuthorizationFailed, "not allowed to describe the cluster"
		}
		return nil, errNone, ""
	default:
		return nil, errInvalidRequest, fmt.Sprintf("resources of type %s have no settings", kind)
	}
}

// topicSettings returns every setting of a topic, with the given values overriding the
// defaults.
func (c *call) topicSettings(config []metadata.Config, inherits bool) []configEntry {
	meta, set := c.server.opts.Broker.Metadata, &dynamic.Snapshot{}
	if inherits {
		set = meta.DynamicSettings()
	}
	return entriesOf(topic.EffectiveConfigDefs(meta.HasObjectStorage()), config, kmsg.ConfigSourceDynamicTopicConfig, set)
}

// entriesOf returns an entry for every setting in defs. The second parameter holds, in any
// order, the values that are set on the topic or group itself; these values are reported with
// the given source.
func entriesOf(
	defs iter.Seq[*kafkaconfig.Def], own []kafkaconfig.Pair, source kmsg.ConfigSource, set *dynamic.Snapshot,
) (out []configEntry) {
	for d := range defs {
		var values []synonym
		if i := slices.IndexFunc(own, func(p kafkaconfig.Pair) bool { return p.Name == d.Name }); i >= 0 {
			values = []synonym{{d.Name, own[i].Value, source}}
		}
		out = append(out, entryOf(d, append(values, inheritedValues(set, d)...)))
	}
	return out
}

// inheritedValues returns a setting's broker-level values in order of precedence.
func inheritedValues(set *dynamic.Snapshot, d *kafkaconfig.Def) (values []synonym) {
	if d.Synonym == "" {
		return nil
	}
	if v, ok := kafkaconfig.Get(set.Of(dynamic.Resource{Level: dynamic.Broker}), d.Synonym); ok {
		values = append(values, synonym{d.Synonym, v, kmsg.ConfigSourceDynamicBrokerConfig})
	}
	if v, ok := kafkaconfig.Get(set.Of(dynamic.Resource{Level: dynamic.Cluster}), d.Synonym); ok {
		values = append(values, synonym{d.Synonym, v, kmsg.ConfigSourceDynamicDefaultBrokerConfig})
	}
	return append(values, synonym{d.Synonym, d.Default, kmsg.ConfigSourceDefaultConfig})
}

// entryOf builds the entry for a setting. The entry has the first of the given values, or the
// setting's default if none is given.
func entryOf(d *kafkaconfig.Def, values []synonym) configEntry {
	e := configEntry{
		name: d.Name, value: d.Default, source: kmsg.ConfigSourceDefaultConfig,
		kind: kmsg.ConfigType(d.Type), doc: d.Doc, synonyms: values,
	}
	if len(values) > 0 {
		e.value, e.source = values[0].value, values[0].source
	}
	return e
}

// describe converts a setting for the response.
func (s *configEntry) describe(req *kmsg.DescribeConfigsRequest) kmsg.DescribeConfigsResponseResourceConfig {
	out := kmsg.NewDescribeConfigsResponseResourceConfig()
	out.Name, out.Value, out.Source, out.ReadOnly = s.name, &s.value, s.source, s.readOnly
	out.ConfigType = s.kind
	if req.IncludeDocumentation {
		out.Documentation = &s.doc
	}
	if !req.IncludeSynonyms {
		return out
	}
	for i := range s.synonyms {
		syn := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
		syn.Name, syn.Value, syn.Source = s.synonyms[i].name, &s.synonyms[i].value, s.synonyms[i].source
		out.ConfigSynonyms = append(out.ConfigSynonyms, syn)
	}
	return out
}
