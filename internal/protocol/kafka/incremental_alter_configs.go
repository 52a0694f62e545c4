package kafka

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// IncrementalAlterConfigs, key 44, versions 0-1.
//
// Sets or resets individual settings of topics, groups and brokers, or appends to and
// subtracts from lists. Responds once the shards have applied the change. Resetting an
// unknown topic setting succeeds: MirrorMaker does that for settings that only its
// older source cluster has.

func incrementalAlterConfigs(c *call, req *kmsg.IncrementalAlterConfigsRequest) {
	resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
	changes := configChanges{call: c}
	for i := range req.Resources {
		asked := &req.Resources[i]
		answer := kmsg.NewIncrementalAlterConfigsResponseResource()
		answer.ResourceType, answer.ResourceName = asked.ResourceType, asked.ResourceName
		change, err := incrementalChange(asked)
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

// incrementalChange converts one resource's request to the broker's type.
func incrementalChange(asked *kmsg.IncrementalAlterConfigsRequestResource) (t metadata.AlterTopic, err error) {
	t.Name = asked.ResourceName
	for i, cfg := range asked.Configs {
		if slices.ContainsFunc(asked.Configs[:i], func(o kmsg.IncrementalAlterConfigsRequestResourceConfig) bool { return o.Name == cfg.Name }) {
			return t, fmt.Errorf("the request changes the setting %s twice", cfg.Name)
		}
		change := metadata.ConfigChange{Op: metadata.ConfigOp(cfg.Op), Name: cfg.Name}
		switch {
		case change.Op > metadata.ConfigSubtract:
			return t, fmt.Errorf("there is no operation %d", cfg.Op)
		case change.Op == metadata.ConfigDelete:
			if asked.ResourceType == kmsg.ConfigResourceTypeTopic && topic.LookupConfig(cfg.Name) == nil {
				continue // no topic has it, so nothing changes
			}
		case cfg.Value == nil:
			return t, fmt.Errorf("the setting %s has no value", cfg.Name)
		default:
			change.Value = *cfg.Value
		}
		t.Changes = append(t.Changes, change)
	}
	return t, nil
}
