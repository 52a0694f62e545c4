package kafka

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
)

// AlterConfigs, key 33, versions 0-2.
//
// Replaces all settings of a topic, a group or the brokers; omitted settings revert to
// their defaults. Responds once the shards have applied the change.

func alterConfigs(c *call, req *kmsg.AlterConfigsRequest) {
	resp := kmsg.NewPtrAlterConfigsResponse()
	changes := configChanges{call: c}
	for i := range req.Resources {
		asked := &req.Resources[i]
		answer := kmsg.NewAlterConfigsResponseResource()
		answer.ResourceType, answer.ResourceName = asked.ResourceType, asked.ResourceName
		change, err := replacement(asked)
		if err != nil {
			answer.ErrorCode, answer.ErrorMessage = errInvalidRequest, messageOf(err)
		} else {
			answer.ErrorCode, answer.ErrorMessage = changes.add(i, asked.ResourceType, change)
		}
		resp.Resources = append(resp.Resources, answer)
	}
	changes.run(c.session, req.ValidateOnly, func(i int, err error) {
		resp.Resources[i].ErrorCode, resp.Resources[i].ErrorMessage = controllerCode(err), messageOf(err)
	}, func() { c.reply(resp) })
}

// replacement converts one resource's request to the broker's type.
func replacement(asked *kmsg.AlterConfigsRequestResource) (t metadata.AlterTopic, err error) {
	t.Name, t.Replace = asked.ResourceName, true
	for i, cfg := range asked.Configs {
		if slices.ContainsFunc(asked.Configs[:i], func(o kmsg.AlterConfigsRequestResourceConfig) bool { return o.Name == cfg.Name }) {
			return t, fmt.Errorf("the request sets %s twice", cfg.Name)
		}
		if cfg.Value == nil {
			return t, fmt.Errorf("the setting %s has no value", cfg.Name)
		}
		t.Changes = append(t.Changes, metadata.ConfigChange{Op: metadata.ConfigSet, Name: cfg.Name, Value: *cfg.Value})
	}
	return t, nil
}

// configChanges gathers changes of settings for the broker.
type configChanges struct {
	*call
	named  map[configResource]bool
	topics []metadata.AlterTopic
	others []*dynamic.Alter
	// topicAt and otherAt are the index of each change in the request.
	topicAt, otherAt []int
}

type configResource struct {
	kind kmsg.ConfigResourceType
	name string
}

// add accepts or rejects the i-th change of a request.
func (s *configChanges) add(i int, kind kmsg.ConfigResourceType, t metadata.AlterTopic) (code int16, message *string) {
	r := configResource{kind, t.Name}
	if code, why := s.refusal(r); code != errNone {
		return code, &why
	}
	if s.named == nil {
		s.named = map[configResource]bool{}
	}
	s.named[r] = true
	target := dynamic.Resource{Level: dynamic.Broker}
	switch {
	case kind == kmsg.ConfigResourceTypeTopic:
		s.topics, s.topicAt = append(s.topics, t), append(s.topicAt, i)
		return errNone, nil
	case kind == kmsg.ConfigResourceTypeGroupConfig:
		target = dynamic.Resource{Level: dynamic.Group, Name: t.Name}
	case t.Name == "":
		target.Level = dynamic.Cluster
	}
	s.others = append(s.others, &dynamic.Alter{Resource: target, Replace: t.Replace, Changes: t.Changes})
	s.otherAt = append(s.otherAt, i)
	return errNone, nil
}

// refusal returns why a resource's settings cannot be changed; errNone if they can.
func (s *configChanges) refusal(r configResource) (code int16, why string) {
	switch {
	case s.named[r]:
		return errInvalidRequest, "the request names the resource more than once"
	case r.kind == kmsg.ConfigResourceTypeTopic:
		if !s.allows(access.AlterConfigs, access.Topic, r.name) {
			return errTopicAuthorizationFailed, "not allowed to alter the topic"
		}
	case r.kind == kmsg.ConfigResourceTypeGroupConfig:
		if !s.allows(access.AlterConfigs, access.Group, r.name) {
			return errGroupAuthorizationFailed, "not allowed to alter the group"
		}
	case !s.allows(access.AlterConfigs, access.Cluster, ""):
		return errClusterAuthorizationFailed, "not allowed to alter the cluster"
	case r.kind != kmsg.ConfigResourceTypeBroker:
		return errInvalidRequest, fmt.Sprintf("resources of type %s have no settings", r.kind)
	case r.name != "" && !slices.Contains(s.configured(r.kind), r.name):
		return errInvalidRequest, fmt.Sprintf("there is no broker %q", r.name)
	}
	return errNone, ""
}

// run asks the broker to apply the changes. It calls the first callback once per change, with
// the change's index in the request, and the second callback at the end.
func (s *configChanges) run(client shard.Client, validateOnly bool, each func(i int, err error), finish func()) {
	b := s.server.opts.Broker
	var left countdown
	left.begin(1+len(s.others), finish)
	for i, cmd := range s.others {
		b.Metadata.AlterSettings(client, cmd, validateOnly, func(err error) {
			each(s.otherAt[i], err)
			left.down()
		})
	}
	b.Metadata.AlterTopics(client, s.topics, validateOnly, func(results []metadata.TopicResult) {
		for i := range results {
			each(s.topicAt[i], results[i].Err)
		}
		left.down()
	})
}
