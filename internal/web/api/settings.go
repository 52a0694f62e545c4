package api

import (
	"errors"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
)

// listSettings returns the settings changed at run time: those of this process, and the stored
// broker settings.
func (d definitions) listSettings(*call) (any, error) {
	changed := d.node.Changed()
	list := []apitypes.ChangedSetting{}
	for _, key := range slices.Sorted(maps.Keys(changed)) {
		list = append(list, apitypes.ChangedSetting{Name: key, Value: changed[key]})
	}
	set := d.node.Broker().Metadata.DynamicSettings()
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
func (d definitions) putSetting(c *call) (any, error) {
	body, err := decodeBody[apitypes.Setting](c)
	if err != nil {
		return nil, err
	}
	b := d.node.Broker()
	if b.Metadata.DynamicSettings().BrokerDefs().Lookup(c.name()) == nil {
		if err := d.node.Set(c.name(), body.Value); err != nil {
			return nil, wrong("%w", err)
		}
		return nil, nil
	}
	change := kafkaconfig.Change{Op: kafkaconfig.Set, Name: c.name(), Value: body.Value}
	if body.Value == "default" {
		change.Op = kafkaconfig.Delete
	}
	cmd := &dynamic.Alter{Resource: dynamic.Resource{Level: dynamic.Broker}, Changes: []kafkaconfig.Change{change}}
	err = broker.AwaitContext(c.Context(), func(done func(error)) { b.Metadata.AlterSettings(cmd, false, done) })
	if errors.Is(err, kafkaconfig.ErrInvalid) {
		err = wrong("%w", err)
	}
	return nil, err
}
