package connect

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
)

// topicGroup is an item of topic.creation.groups.
type topicGroup struct {
	// prefix starts the names of the group's settings.
	prefix           string
	include, exclude []*regexp.Regexp
	// partitions is 0 unless it is given. settings are named without the prefix.
	partitions int32
	settings   map[string]string
}

// readTopicGroups sets u.topicGroups for a source.
func (u *setup) readTopicGroups() {
	given := u.config.Matching("topic.creation.*")
	for _, name := range u.config.List(creationGroupsName) {
		g := topicGroup{prefix: "topic.creation." + name + ".", settings: map[string]string{}}
		if g.prefix == creationPrefix {
			continue
		}
		for _, setting := range slices.Sorted(maps.Keys(given)) {
			if rest, ok := strings.CutPrefix(setting, g.prefix); ok {
				u.addError(u.parts[0], g.set(rest, given[setting]))
				delete(given, setting)
			}
		}
		if g.include == nil {
			u.refuse(g.prefix+"include", "is required for a group of %s", creationGroupsName)
		}
		u.topicGroups = append(u.topicGroups, g)
	}
	for _, setting := range slices.Sorted(maps.Keys(given)) {
		if given[setting] != "" {
			u.refuse(setting, "belongs to no group that %s lists", creationGroupsName)
		}
	}
}

// set takes one of the group's settings. The error is a plugin.Problem.
func (g *topicGroup) set(name, value string) error {
	patterns := map[string]*[]*regexp.Regexp{"include": &g.include, "exclude": &g.exclude}[name]
	switch {
	case value == "":
	case patterns != nil:
		for _, expression := range namesIn(value) {
			pattern, err := plugin.Pattern(g.prefix+name, expression)
			if err != nil {
				return err
			}
			*patterns = append(*patterns, pattern)
		}
	case name == "partitions":
		n, err := strconv.ParseInt(value, 10, 32)
		g.partitions = int32(n)
		if err != nil || n == 0 || n < -1 {
			return plugin.Invalid(g.prefix+name, "must be a positive number, or -1 for the server's default")
		}
	default:
		g.settings[name] = value
	}
	return nil
}

// newTopic describes a topic of a source, or one that a sink writes.
func (u *setup) newTopic(tenant, name string) metadata.NewTopic {
	if u.class.Sink {
		return metadata.NewTopic{Tenant: tenant, Name: name, Partitions: 1, Replication: -1}
	}
	matches := func(pattern *regexp.Regexp) bool { return pattern.MatchString(name) }
	for _, g := range u.topicGroups {
		if slices.ContainsFunc(g.include, matches) && !slices.ContainsFunc(g.exclude, matches) {
			return u.topicIn(g, tenant, name)
		}
	}
	return u.topicIn(topicGroup{}, tenant, name)
}

// topicIn describes a source's topic with the default settings, and those of a group in their place.
func (u *setup) topicIn(g topicGroup, tenant, name string) metadata.NewTopic {
	t := metadata.NewTopic{Tenant: tenant, Name: name, Partitions: int32(u.config.Int(creationPrefix + "partitions")), Replication: -1}
	if g.partitions != 0 {
		t.Partitions = g.partitions
	}
	settings := map[string]string{}
	for setting, value := range u.config.Matching(creationPrefix + "*") {
		settings[strings.TrimPrefix(setting, creationPrefix)] = value
	}
	maps.Copy(settings, g.settings)
	for _, setting := range slices.Sorted(maps.Keys(settings)) {
		t.Config = append(t.Config, metadata.Config{Name: setting, Value: settings[setting]})
	}
	return t
}

// checkNewTopics refuses the settings with which a source could not create its topics.
func (s *Service) checkNewTopics(ctx context.Context, u *setup, tenant string) {
	for _, g := range append([]topicGroup{{prefix: creationPrefix}}, u.topicGroups...) {
		if sample := u.topicIn(g, tenant, "connect-validation"); sample.Config != nil || sample.Partitions != -1 {
			u.refuseIf(g.prefix+"partitions", s.checkNewTopic(ctx, sample))
		}
	}
}
