package admin

import (
	"errors"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/adminapi"
	"github.com/polylog-mq/polylog/internal/setting"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
)

// listSettings answers with what was changed at run time: in this process, and durably
// for the brokers.
func (d definitions) listSettings(*call) (any, error) {
	changed := d.s.Changed()
	list := []adminapi.ChangedSetting{}
	for _, key := range slices.Sorted(maps.Keys(changed)) {
		list = append(list, adminapi.ChangedSetting{Name: key, Value: changed[key]})
	}
	set := d.s.Broker().DynamicSettings()
	own := set.Of(dynamic.Resource{Level: dynamic.Broker})
	for _, p := range setting.Overlay(own, set.Of(dynamic.Resource{Level: dynamic.Cluster})) {
		s := adminapi.ChangedSetting{Name: p.Name, Value: p.Value, Stored: "cluster default", Doc: set.BrokerDefs().Lookup(p.Name).Doc}
		if slices.Contains(own, p) {
			s.Stored = "broker setting"
		}
		list = append(list, s)
	}
	return list, nil
}

// putSetting changes a setting of the running server.
func (d definitions) putSetting(c *call) (any, error) {
	body, err := decodeBody[adminapi.Setting](c)
	if err != nil {
		return nil, err
	}
	b := d.s.Broker()
	if b.DynamicSettings().BrokerDefs().Lookup(c.name()) == nil {
		if err := d.s.Set(c.name(), body.Value); err != nil {
			return nil, wrong("%w", err)
		}
		return nil, nil
	}
	change := setting.Change{Op: setting.Set, Name: c.name(), Value: body.Value}
	if body.Value == "default" {
		change.Op = setting.Delete
	}
	cmd := &dynamic.Alter{Resource: dynamic.Resource{Level: dynamic.Broker}, Changes: []setting.Change{change}}
	err = wait(c.Context(), func(done func(error)) { b.AlterSettings(cmd, false, done) })
	if errors.Is(err, setting.ErrInvalid) {
		err = wrong("%w", err)
	}
	return nil, err
}
