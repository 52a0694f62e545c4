package connect

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/bridge/connect/transform"
	"github.com/polylog-mq/polylog/internal/bridge/secret"
)

// layout says which table describes each setting of a configuration. It needs no placeholder resolved.
type layout struct {
	// class is nil if connector.class is unknown.
	class *plugin.Class
	// parts has the connector's own part first.
	parts    []*part
	problems []plugin.Problem
}

// part is the connector itself, a converter, a transform or a predicate.
type part struct {
	// prefix starts the names of the part's settings, and class is its main name.
	prefix, class string
	// table is nil if the class is unknown.
	table []plugin.Setting
	// A part but the first has one of these.
	converter *convert.Class
	transform *plugin.TransformClass
	// config is set by Service.setUp.
	config *plugin.Config
	// unresolved is the error for a placeholder in one of the part's conditional settings.
	unresolved error
}

// literalNames are the settings that allow no placeholder, as do all that name a class: they are read
// where no file can be.
var literalNames = []string{nameName, className, topicsName, topicsRegexName, queuesName, "transforms", "predicates"}

// Class returns the class that a name stands for, or nil.
func (s *Service) Class(name string) *plugin.Class {
	i := slices.IndexFunc(s.opts.Classes, func(c *plugin.Class) bool { return isNamed(c.Names, strings.TrimSpace(name), "Connector") })
	if i >= 0 {
		return s.opts.Classes[i]
	}
	return nil
}

func (s *Service) layOut(config rest.Config) *layout {
	l := &layout{class: s.Class(config[className]), parts: []*part{{}}}
	if l.class == nil {
		var names []string
		for _, c := range s.opts.Classes {
			names = append(names, c.Names[0])
		}
		l.refuse(className, "must name a built-in connector: %s. Others run in Kafka Connect's own workers", strings.Join(names, ", "))
		return l
	}
	table := SettingsOf(l.class)
	l.parts[0].table = table
	if l.class.Receives {
		return l
	}
	for _, side := range converterSides {
		l.addConverter(side+".converter", cmp.Or(strings.TrimSpace(config[side+".converter"]), plugin.Find(table, side+".converter").Default))
	}
	l.addAliases(config, "predicates", transform.Predicates(), nil)
	l.addAliases(config, "transforms", s.transforms(), []plugin.Setting{
		{Name: "predicate", Doc: "The alias of a predicate. The transform applies only where it is true."},
		{Name: "negate", Type: plugin.Boolean, Default: "false", Doc: "The transform applies where the predicate is false."},
	})
	return l
}

func (s *Service) transforms() []*plugin.TransformClass {
	return slices.Concat(transform.Classes(), s.opts.Transforms)
}

func (l *layout) refuse(setting, format string, args ...any) {
	l.problems = append(l.problems, plugin.Invalid(setting, format, args...))
}

func (l *layout) warn(setting, format string, args ...any) {
	p := plugin.Invalid(setting, format, args...)
	p.Warning = true
	l.problems = append(l.problems, p)
}

func (l *layout) addConverter(setting, name string) {
	p := &part{prefix: setting + "."}
	l.parts = append(l.parts, p)
	var names []string
	for _, c := range convert.Classes() {
		names = append(names, c.Names[0])
		if isNamed(c.Names, name, "Converter") {
			p.class, p.table, p.converter = c.Names[0], c.Settings, c
			return
		}
	}
	l.refuse(setting, "must be one of: %s", strings.Join(names, ", "))
}

// addAliases adds the transforms or the predicates, which have the given settings besides their own.
func (l *layout) addAliases(config rest.Config, setting string, classes []*plugin.TransformClass, common []plugin.Setting) {
	aliases := strings.FieldsFunc(config[setting], func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	if len(aliases) > maxTransforms || len(slices.Compact(slices.Sorted(slices.Values(aliases)))) < len(aliases) {
		l.refuse(setting, "may list at most %d aliases, each once", maxTransforms)
		return
	}
	for _, alias := range aliases {
		p := &part{prefix: setting + "." + alias + "."}
		l.parts = append(l.parts, p)
		var names []string
		for _, c := range classes {
			names = append(names, c.Names[0])
			if isNamed(c.Names, strings.TrimSpace(config[p.prefix+"type"]), "") {
				p.class, p.transform = c.Names[0], c
				p.table = slices.Concat([]plugin.Setting{{Name: "type", Required: true, Doc: "The class."}}, common, c.Settings)
			}
		}
		if p.table == nil {
			l.refuse(p.prefix+"type", "must be one of: %s", strings.Join(names, ", "))
		}
	}
}

// partOf returns the part with the longest prefix of a setting's name.
func (l *layout) partOf(name string) *part {
	found := l.parts[0]
	for _, p := range l.parts {
		if strings.HasPrefix(name, p.prefix) && len(p.prefix) > len(found.prefix) {
			found = p
		}
	}
	return found
}

func (l *layout) partAt(prefix string) *part {
	if p := l.partOf(prefix); p.prefix == prefix {
		return p
	}
	return nil
}

// setting returns the row that describes a name, or nil.
func (l *layout) setting(name string) *plugin.Setting {
	p := l.partOf(name)
	return plugin.Find(p.table, name[len(p.prefix):])
}

// isSecret is true also for a setting that no table has, and for a URL that may hold a secret.
func (l *layout) isSecret(name, value string) bool {
	s := l.setting(name)
	return name != nameName && name != className && (s == nil || s.Type == plugin.Password || isSecretURL(name, value))
}

// Masked returns a copy of a configuration with rest.Hidden in place of its secrets.
func (s *Service) Masked(config rest.Config) rest.Config {
	l, masked := s.layOut(config), maps.Clone(config)
	for name, value := range config {
		if value != "" && l.isSecret(name, value) {
			masked[name] = rest.Hidden
		}
	}
	return masked
}

// setup is a configuration that has been resolved and checked at this node.
type setup struct {
	*layout
	redactor
	// config is that of the connector's own part.
	config *plugin.Config
	// connector and steps are set unless the setup has failed.
	connector plugin.Connector
	steps     []step
	// unresolved is set if a placeholder could not be resolved.
	unresolved bool
	host       *plugin.Host
	// topicGroups belong to a source.
	topicGroups []topicGroup
	// outsideRegistries is the value for spec.OutsideRegistries. Only Service.validate sets it.
	outsideRegistries []string
}

// step is a transform with its condition.
type step struct {
	*part
	plugin.Transform
	// predicate is nil if the transform always applies.
	predicate plugin.Transform
	negate    bool
}

// setUp checks a configuration without the network. It may read files.
func (s *Service) setUp(tenant string, config rest.Config) *setup {
	u := &setup{layout: s.layOut(config)}
	if u.class == nil {
		return u
	}
	values := u.resolve(config, s.opts.Secrets)
	for _, p := range u.parts {
		var problems []plugin.Problem
		p.config, problems = plugin.Parse(p.table, values[p])
		if p.table != nil && !u.unresolved {
			u.add(p, problems...)
		}
	}
	u.config = u.parts[0].config
	if u.class.Sink && !u.unresolved {
		u.checkSubscription(config, s.queueNames(config))
	}
	if u.err() != nil {
		return u
	}
	u.createSteps()
	if !u.class.Sink && !u.class.Receives {
		u.readTopicGroups()
	}
	var err error
	u.host, err = s.host(tenant, config[nameName])
	if err == nil {
		u.connector, err = u.class.New(u.config, u.host)
	}
	u.addError(u.parts[0], err)
	return u
}

// resolve returns the values of each part, without its prefix and without placeholders.
func (u *setup) resolve(config rest.Config, secrets secret.Resolver) map[*part]map[string]string {
	values := map[*part]map[string]string{}
	for _, p := range u.parts {
		values[p] = map[string]string{}
	}
	for _, name := range slices.Sorted(maps.Keys(config)) {
		p := u.partOf(name)
		if p.prefix == "" && (strings.HasPrefix(name, "transforms.") || strings.HasPrefix(name, "predicates.")) {
			u.warn(name, "has no effect, because its alias is not listed")
			continue
		}
		if slices.Contains(literalNames, name) && secret.HasReference(config[name]) {
			u.refuse(name, "must not have a placeholder")
			continue
		}
		value, found, err := secrets.Expand(config[name])
		if row := u.setting(name); err != nil && row != nil && row.Support != plugin.Supported {
			value = config[name] // its value is not needed
		} else if err != nil && row != nil && row.Conditional {
			value, p.unresolved = "", fmt.Errorf("%s: %w", name, err)
		} else if err != nil {
			u.unresolved = true
			u.refuse(name, "%v", err)
		}
		u.redactor = append(u.redactor, found...)
		if u.setting(name) != nil && u.setting(name).Support == plugin.Supported && u.isSecret(name, value) {
			u.redactor = append(append(u.redactor, value), secretsOfURL(value)...)
		}
		values[p][name[len(p.prefix):]] = value
	}
	return values
}

// add records problems of a part, whose settings they name without the prefix.
func (u *setup) add(of *part, problems ...plugin.Problem) {
	for _, p := range problems {
		p.Setting = strings.TrimSuffix(of.prefix+p.Setting, ".")
		u.problems = append(u.problems, p)
	}
}

// addError records the error of a constructor, which may be nil.
func (u *setup) addError(of *part, err error) {
	if joined, ok := err.(interface{ Unwrap() []error }); ok { // only a join at the top lists problems
		for _, err := range joined.Unwrap() {
			u.addError(of, err)
		}
	} else if err != nil {
		p, ok := errors.AsType[plugin.Problem](err)
		if !ok {
			p.Message = err.Error()
		}
		p.Message, p.Warning = u.redact(p.Message), false
		u.add(of, p)
	}
}

func (u *setup) checkSubscription(config rest.Config, queues []string) {
	subscribed, err := subscriptionOf(config)
	switch letters := u.config.String(deadLettersName); {
	case err != nil:
		u.addError(u.parts[0], err)
	case (subscribed.names == nil) == (subscribed.pattern == nil) && (subscribed.names != nil || queues == nil):
		u.refuse(topicsName, "or topics.regex is required, but not both")
	case letters != "" && (subscribed.matches(letters) || slices.Contains(queues, letters)):
		u.refuse(deadLettersName, "must not be a topic or queue that the connector reads")
	}
}

func (u *setup) createSteps() {
	created := map[*part]plugin.Transform{}
	for _, p := range u.parts { // predicates come before transforms
		if p.transform == nil {
			continue
		}
		var err error
		created[p], err = p.transform.New(p.config)
		u.addError(p, err)
		if !strings.HasPrefix(p.prefix, "transforms.") {
			continue
		}
		next := step{part: p, Transform: created[p]}
		if alias := p.config.String("predicate"); alias != "" {
			next.negate = p.config.Bool("negate")
			condition := u.partAt("predicates." + alias + ".")
			next.predicate = created[condition]
			if condition == nil {
				u.refuse(p.prefix+"predicate", "must be an alias that the setting predicates lists")
			}
		}
		u.steps = append(u.steps, next)
	}
}

// err returns nil unless a problem refuses the configuration.
func (l *layout) err() error {
	messages := l.messages(false)
	if messages == nil {
		return nil
	}
	return fmt.Errorf("%w:\n%s", ErrInvalid, strings.Join(messages, "\n"))
}

// messages returns the warnings, or the other problems.
func (l *layout) messages(warnings bool) (all []string) {
	for _, p := range l.problems {
		if p.Warning == warnings {
			all = append(all, p.Error())
		}
	}
	return all
}
