package definitions

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
)

// sharedGroupConfig holds the settings of a share group or consumer group, as names and values.
type sharedGroupConfig struct {
	Group  string      `json:"group"`
	Config [][2]string `json:"config"`
}

func (e *exporting) groupConfigs() (list []sharedGroupConfig) {
	all := e.broker.Metadata.DynamicSettings()
	for _, id := range all.Groups() {
		g := sharedGroupConfig{Group: id}
		for _, p := range all.Of(dynamic.Resource{Level: dynamic.Group, Name: id}) {
			g.Config = append(g.Config, [2]string{p.Name, p.Value})
		}
		list = append(list, g)
	}
	return list
}

func (g *sharedGroupConfig) describe() string {
	return fmt.Sprintf("the settings of the group %q", g.Group)
}

func (g *sharedGroupConfig) put(n ops.Node, done func(error)) { g.set(n.Broker(), g.Config, done) }

func (g *sharedGroupConfig) remove(b *broker.Broker, done func(error)) { g.set(b, nil, done) }

// set replaces all settings of the group in one command.
func (g *sharedGroupConfig) set(b *broker.Broker, config [][2]string, done func(error)) {
	cmd := &dynamic.Alter{Resource: dynamic.Resource{Level: dynamic.Group, Name: g.Group}, Replace: true}
	for _, p := range config {
		cmd.Changes = append(cmd.Changes, kafkaconfig.Change{Op: kafkaconfig.Set, Name: p[0], Value: p[1]})
	}
	b.Metadata.AlterSettings(shard.NoClient, cmd, false, done)
}
