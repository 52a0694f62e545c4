package kafkaclient

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Setting is a setting of a topic or a group.
type Setting struct {
	Name, Value string
	// Default is true if the value was not set on the topic or group itself.
	Default bool
}

// TopicSettings returns the settings of a topic, in the server's order.
func (c *Client) TopicSettings(ctx context.Context, name string) ([]Setting, error) {
	return c.settings(ctx, kmsg.ConfigResourceTypeTopic, name, kmsg.ConfigSourceDynamicTopicConfig)
}

// GroupSettings is TopicSettings for a group.
func (c *Client) GroupSettings(ctx context.Context, name string) ([]Setting, error) {
	return c.settings(ctx, kmsg.ConfigResourceTypeGroupConfig, name, kmsg.ConfigSourceGroupConfig)
}

// settings returns the settings of a topic or a group. Like Client.alter, it builds the request
// itself, because kadm does not cover group settings.
func (c *Client) settings(ctx context.Context, kind kmsg.ConfigResourceType, name string, own kmsg.ConfigSource) ([]Setting, error) {
	req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}}
	resp, err := req.RequestWith(ctx, c.seeds)
	if err != nil {
		return nil, err
	}
	if len(resp.Resources) != 1 {
		return nil, fmt.Errorf("the server described %d resources instead of one", len(resp.Resources))
	}
	var settings []Setting
	for _, f := range resp.Resources[0].Configs {
		s := Setting{Name: f.Name, Default: f.IsDefault || f.Source != own}
		if f.Value != nil {
			s.Value = *f.Value
		}
		settings = append(settings, s)
	}
	return settings, codeError(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
}

// AlterTopic applies the given settings, and restores the defaults of the settings named in the
// list reset. With dryRun the server only validates the request.
func (c *Client) AlterTopic(ctx context.Context, name string, set []Setting, reset []string, dryRun bool) error {
	return c.alter(ctx, kmsg.ConfigResourceTypeTopic, name, set, reset, dryRun)
}

// AlterGroup is AlterTopic for a group.
func (c *Client) AlterGroup(ctx context.Context, name string, set []Setting, reset []string) error {
	return c.alter(ctx, kmsg.ConfigResourceTypeGroupConfig, name, set, reset, false)
}

func (c *Client) alter(ctx context.Context, kind kmsg.ConfigResourceType, name string, set []Setting, reset []string, dryRun bool) error {
	type change = kmsg.IncrementalAlterConfigsRequestResourceConfig
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: name}
	for _, s := range set {
		r.Configs = append(r.Configs, change{Name: s.Name, Value: &s.Value, Op: kmsg.IncrementalAlterConfigOpSet})
	}
	for _, name := range reset {
		r.Configs = append(r.Configs, change{Name: name, Op: kmsg.IncrementalAlterConfigOpDelete})
	}
	req := &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: dryRun, Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}}
	return c.retry(ctx, retriableIfExists, func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, c.seeds)
		if err != nil {
			return err
		}
		for _, r := range resp.Resources {
			err = cmp.Or(err, codeError(r.ErrorCode, r.ErrorMessage))
		}
		return err
	})
}
