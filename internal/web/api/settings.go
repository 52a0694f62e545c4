package api

import (
	"errors"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
)

func settingRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/settings", "List the settings that were changed at run time", listSettings),
		withBody("PUT /v1/settings/{name}", "Change a setting of the running server", putSetting),
	}
}

// listSettings returns the settings changed at run time: those of this process, and the stored
// broker settings.
func listSettings(c *call) ([]apitypes.ChangedSetting, error) {
	changed := c.node.Changed()
	list := []apitypes.ChangedSetting{}
	for _, key := range slices.Sorted(maps.Keys(changed)) {
		list = append(list, apitypes.ChangedSetting{Name: key, Value: changed[key]})
	}
	set := c.node.Broker().Metadata.DynamicSettings()
	own := set.Of(dynamic.Resource{Level: dynamic.Broker})
	for _, p := range kafkaconfig.Overlay(own, set.Of(dynamic.Resource{Level: dynamic.Cluster})) {
		s := apitypes.ChangedSetting{Name: p.Name, Value: p.Value, Stored: "cluster default", Doc: set.BrokerDefs().Lookup(p.Name).Doc}
		if slices.Contains(own, p) {
			s.Stored = "broker setting"
		}
		list = append(list, s)
	}
	return list, nil
}

// putSetting changes a setting of the running server.
func putSetting(c *call, body apitypes.Setting) error {
	b := c.node.Broker()
	if b.Metadata.DynamicSettings().BrokerDefs().Lookup(c.name()) == nil {
		if err := c.node.Set(c.name(), body.Value); err != nil {
			return wrong("%w", err)
		}
		return nil
	}
	change := kafkaconfig.Change{Op: kafkaconfig.Set, Name: c.name(), Value: body.Value}
	if body.Value == "default" {
		change.Op = kafkaconfig.Delete
	}
	cmd := &dynamic.Alter{Resource: dynamic.Resource{Level: dynamic.Broker}, Changes: []kafkaconfig.Change{change}}
	d, err := c.ops.Definer(c.Context())
	if err == nil {
		err = d.AlterSettings(c.Context(), cmd)
	}
	if errors.Is(err, kafkaconfig.ErrInvalid) {
		err = wrong("%w", err)
	}
	return err
}
