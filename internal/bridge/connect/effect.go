package connect

import (
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

// checkEffect warns of each setting that is valid but that nothing applies. It must follow the connector's
// Validate, because a class shows that it applies a setting by reading it.
func (u *setup) checkEffect() {
	if !u.class.Receives {
		newPipeline(u, nil, nil) // the converters read their settings
	}
	common := CommonSettings(u.class.Sink)
	for _, p := range u.parts {
		for _, name := range p.config.Unread() {
			// The framework reads these while a task runs, or from the unresolved configuration.
			isCommon := name == queuesName || name != tasksName && plugin.Find(common, name) != nil
			if p.transform != nil && name == "type" || p.prefix == "" && isCommon {
				continue
			}
			u.warn(p.prefix+name, "has no effect with this connector's other settings")
		}
	}
	if u.class.Sink {
		u.checkSinkEffect()
	}
}

// checkSinkEffect is about the settings that the framework applies only together with others.
func (u *setup) checkSinkEffect() {
	letters := u.config.String(deadLettersName)
	if letters != "" && u.config.String(toleranceName) != "all" {
		u.warn(deadLettersName, "has no effect without errors.tolerance=all")
	}
	if letters == "" && u.config.Bool(letterHeadersName) {
		u.warn(letterHeadersName, "has no effect without %s", deadLettersName)
	}
	if u.config.String(offsetResetName) == "latest" && u.config.String(topicsName)+u.config.String(topicsRegexName) == "" {
		u.warn(offsetResetName, "has no effect on queues")
	}
	needsFields := func(s step) bool {
		return strings.HasSuffix(s.class, "$Value") && !strings.Contains(s.class, ".HoistField$") || strings.HasSuffix(s.class, ".ValueToKey")
	}
	if i := slices.IndexFunc(u.steps, needsFields); i >= 0 && u.partAt("value.converter.").class == convert.ByteArrayClass {
		u.refuse("value.converter", "is ByteArrayConverter, by default or as given, but %s needs the value's fields: "+
			"for plain JSON, set value.converter=JsonConverter and value.converter.schemas.enable=false", strings.TrimSuffix(u.steps[i].prefix, "."))
	}
}
