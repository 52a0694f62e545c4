package connect

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/bridge/connect/transform"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// validate checks a configuration, the topics that it names, and the outside system. It changes nothing.
func (s *Service) validate(ctx context.Context, owner access.Principal, tenant string, config rest.Config) *setup {
	size := 0
	for name, value := range config {
		size += len(name) + len(value)
	}
	if size > MaxConfigBytes {
		u := &setup{layout: &layout{parts: []*part{{}}}}
		u.refuse("", "the settings have %d bytes, and may have %d", size, MaxConfigBytes)
		return u
	}
	u := s.setUp(tenant, config)
	for _, name := range slices.Sorted(maps.Keys(config)) {
		if config[name] == rest.Hidden {
			u.refuse(name, "is %s, which only stands for a secret: give its value", rest.Hidden)
		}
	}
	if u.err() != nil {
		return u
	}
	s.checkClaim(u, tenant, config[nameName], config)
	s.chooseRegistries(ctx, u, tenant, config)
	ctx, cancel := context.WithTimeout(ctx, validateTimeout)
	defer cancel()
	if u.class.Sink {
		s.checkInputs(u, owner, tenant, config)
		s.checkTopics(u, tenant, config)
		s.checkSQLFormats(u, tenant, config)
		s.checkQueues(u, owner, tenant, config)
		if name := u.config.String(deadLettersName); name != "" {
			u.refuseIf(deadLettersName, cmp.Or(s.authorize(owner, tenant, access.Produce, name), s.checkNewTopic(ctx, u.newTopic(tenant, name))))
		}
		s.checkReports(ctx, u, owner, tenant, config)
	} else if !u.class.Receives {
		s.checkNewTopics(ctx, u, tenant)
	}
	for _, p := range u.connector.Validate(ctx) {
		p.Message = u.redact(p.Message)
		u.add(u.parts[0], p)
	}
	if u.err() == nil { // otherwise Validate may have stopped before it read all settings
		u.checkEffect()
	}
	return u
}

func (l *layout) refuseIf(setting string, err error) {
	if err != nil {
		l.refuse(setting, "%v", err)
	}
}

func (s *Service) checkInputs(u *setup, owner access.Principal, tenant string, config rest.Config) {
	subscribed, _ := subscriptionOf(config) // setUp has checked it
	setting := topicsName
	if subscribed.pattern != nil {
		setting = topicsRegexName
	}
	u.config.String(streamFormatName) // it has an effect, also on later topics
	for t := range subscribed.topics(s.broker.Metadata, tenant) {
		u.refuseIf(setting, s.authorize(owner, tenant, access.Consume, t.Name))
	}
	for _, name := range subscribed.names {
		if t := s.broker.Metadata.TopicOf(tenant, name); t != nil && !t.IsLog() {
			u.refuse(setting, "names %q, which is a queue", name)
		}
	}
	for _, problem := range s.missingInputs(tenant, subscribed) {
		u.warn(setting, "%s", problem)
	}
}

// missingInputs describes the topics that a sink waits for.
func (s *Service) missingInputs(tenant string, subscribed subscription) (problems []string) {
	for _, name := range subscribed.names {
		if t := s.broker.Metadata.TopicOf(tenant, name); t == nil || !t.IsLog() {
			problems = append(problems, fmt.Sprintf("the topic %q does not exist", name))
		}
	}
	if subscribed.pattern == nil {
		return problems
	}
	for range subscribed.topics(s.broker.Metadata, tenant) {
		return problems
	}
	return append(problems, "no topic matches the regular expression")
}

// checkNewTopic returns why a topic that does not exist could not be created.
func (s *Service) checkNewTopic(ctx context.Context, t metadata.NewTopic) error {
	if s.broker.Metadata.TopicOf(t.Tenant, t.Name) != nil {
		return nil
	}
	err := broker.AwaitContext(ctx, func(done func(error)) {
		s.broker.Metadata.CreateTopics(shard.ClientOf(ctx), []metadata.NewTopic{t}, true, func(results []metadata.TopicResult) {
			done(results[0].Err)
		})
	})
	if err != nil {
		return fmt.Errorf("a topic cannot be created with these settings: %w", err)
	}
	return nil
}

// Validate checks a configuration as Put does, and changes nothing. The result lists the supported settings,
// and the others that have a problem. It holds no secret.
func (s *Service) Validate(ctx context.Context, owner access.Principal, tenant string, config rest.Config) rest.Validation {
	u := s.validate(ctx, owner, tenant, config)
	v := rest.Validation{Name: config[className], Groups: []string{}}
	index := map[string]int{}
	add := func(row plugin.Setting) {
		d := definitionOf(&row, len(v.Configs))
		value := rest.Value{
			Name:              row.Name,
			Value:             d.DefaultValue,
			RecommendedValues: append([]string{}, row.Values...),
			Errors:            []string{},
			Visible:           true,
		}
		if given, ok := config[row.Name]; ok && u.isSecret(row.Name, given) {
			value.Value = new(rest.Hidden)
		} else if ok {
			value.Value = &given
		}
		index[row.Name], v.Configs = len(v.Configs), append(v.Configs, rest.Checked{Definition: d, Value: value})
		if !slices.Contains(v.Groups, d.Group) {
			v.Groups = append(v.Groups, d.Group)
		}
	}
	for _, p := range u.parts {
		for _, row := range Offered(p.table) {
			row.Name = p.prefix + row.Name
			if p.prefix != "" {
				row.Group = groupConverters
			}
			add(row)
		}
	}
	for _, p := range u.problems {
		name := cmp.Or(p.Setting, className)
		if _, listed := index[name]; !listed {
			add(plugin.Setting{Name: name})
		}
		if value := &v.Configs[index[name]].Value; p.Warning {
			value.Warnings = append(value.Warnings, p.Message)
		} else {
			value.Errors, v.ErrorCount = append(value.Errors, p.Message), v.ErrorCount+1
		}
	}
	return v
}

// Offered returns the rows of a table that a form offers: the supported ones that are not patterns.
func Offered(table []plugin.Setting) []plugin.Setting {
	return slices.DeleteFunc(slices.Clone(table), func(s plugin.Setting) bool {
		return s.Support != plugin.Supported || strings.Contains(s.Name, "*")
	})
}

var typeNames = map[plugin.Type]string{
	plugin.String:   "STRING",
	plugin.Password: "PASSWORD",
	plugin.Boolean:  "BOOLEAN",
	plugin.Int:      "LONG",
	plugin.List:     "LIST",
}

func definitionOf(s *plugin.Setting, order int) rest.Definition {
	d := rest.Definition{
		Name: s.Name, Type: typeNames[s.Type], Required: s.Required && s.Default == "", Importance: "LOW", Documentation: s.Doc,
		Group: cmp.Or(s.Group, groupCommon), Width: "NONE", DisplayName: s.Name, Dependents: []string{}, Order: order,
	}
	if s.Required || s.Common {
		d.Importance = "HIGH"
	}
	if s.Default != "" {
		d.DefaultValue = &s.Default
	}
	return d
}

// Plugin is a class of connectors, converters, transforms or predicates, with its own settings.
type Plugin struct {
	rest.Plugin
	Names    []string
	Settings []plugin.Setting
}

// Plugins returns all classes, those of connectors first.
func (s *Service) Plugins() (all []Plugin) {
	add := func(kind, title, doc string, names []string, settings []plugin.Setting) {
		all = append(all, Plugin{
			rest.Plugin{Class: names[0], Type: kind, Version: s.opts.Version, Title: title, Description: doc},
			names,
			settings,
		})
	}
	for _, c := range s.opts.Classes {
		add((&spec{Sink: c.Sink}).typeName(), c.Title, c.Doc, c.Names, c.Settings)
	}
	for _, c := range convert.Classes() {
		add("converter", "", c.Doc, c.Names, c.Settings)
	}
	for _, c := range s.transforms() {
		add("transformation", "", c.Doc, c.Names, c.Settings)
	}
	for _, c := range transform.Predicates() {
		add("predicate", "", c.Doc, c.Names, c.Settings)
	}
	return all
}

// Definitions describes the settings of a class of any kind. Error: ErrUnknown.
func (s *Service) Definitions(class string) ([]rest.Definition, error) {
	plugins := s.Plugins()
	i := slices.IndexFunc(plugins, func(p Plugin) bool { return isNamed(p.Names, class, "Connector") })
	if i < 0 {
		return nil, fmt.Errorf("plugin %q %w", class, ErrUnknown)
	}
	table := plugins[i].Settings
	if c := s.Class(class); c != nil {
		table = SettingsOf(c)
	}
	all := []rest.Definition{}
	for order, row := range Offered(table) {
		all = append(all, definitionOf(&row, order))
	}
	return all, nil
}
