package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

const retentionMs = "retention.ms"

// refresh is the state of a copy of definitions that is repeated from time to time.
type refresh struct {
	busy bool
	// tried and done are the monotonic start times of the last attempt and of the last successful
	// one, or 0.
	tried, done time.Duration
}

// startRefresh reports whether a copy is due: regularly, and once more when a promoted topic has
// become quiet. The caller must then call endRefresh.
func (c *controller) startRefresh(r *refresh) bool {
	now := c.env.Mono()
	awaited := func(t Topic) bool {
		p := c.progress[t.ID]
		return c.promoting(t) && p != nil && p.latest != nil && p.latest.asked-p.quietSince >= QuietTime/2 && r.done < p.quietSince
	}
	pause := refreshRounds * c.spec.Interval()
	if r.done != r.tried {
		pause = c.spec.Interval()
	}
	if r.busy || r.tried != 0 && now-r.tried < pause && !slices.ContainsFunc(c.topics, awaited) {
		return false
	}
	r.busy, r.tried = true, now
	return true
}

func (c *controller) endRefresh(r *refresh, a activity, err error) {
	r.busy = false
	if err == nil {
		r.done = r.tried
	}
	c.report.outcome(a, err)
}

// refreshedSince reports whether all definitions were copied after a monotonic time.
func (c *controller) refreshedSince(t time.Duration) bool {
	return c.settings.done >= t && (!c.spec.ACLs || c.acls.done >= t) && (c.spec.Registry == nil || c.schemas.done >= t)
}

// define ends a round: it creates and grows topics, and copies the definitions that are due.
func (c *controller) define(r *round) {
	listed := byName(r.listed)
	if !r.verified {
		c.grow(listed)
		return
	}
	if c.follows() {
		c.copyRules()
		c.copySchemas()
		c.countMissing(listed)
	}
	all := c.follows() && c.startRefresh(&c.settings)
	created, skipped := c.newTopics(r.listed)
	var names []source.Name
	for _, t := range created {
		names = append(names, t.Name)
	}
	var kept []Topic
	for _, t := range c.topics {
		if at := listed[t.SourceName()]; all && at != nil && t.copying() && !t.recreated(at) && t.Note.DivergedFrom == "" {
			kept, names = append(kept, t), append(names, at.Name)
		}
	}
	finish := func(err error) {
		if all {
			c.endRefresh(&c.settings, defining, err)
		} else if len(created) > 0 {
			c.report.outcome(defining, err)
		}
		c.report.Skipped = skipped[:min(len(skipped), maxListed)]
		c.report.Discovered = c.report.Discovered || err == nil
		c.report.Finished = c.report.Finished || err == nil && len(created) == 0 && Finished(c.spec, c.topics)
		c.grow(listed)
	}
	if len(names) == 0 && !all {
		finish(nil)
		return
	}
	c.readSettings(names, func(settings map[source.Name][]kafkaconfig.Pair, err error) {
		if settings == nil {
			finish(err)
			return
		}
		c.create(created, settings, func(refused []Skipped) {
			skipped = append(refused, skipped...)
			c.alter(kept, settings, func(altering error) {
				finish(cmp.Or(err, altering))
				if len(refused) < len(created) {
					c.settings = refresh{} // definitions may have waited for the new topics, as a binding for its queue
				}
			})
		})
	})
}

// readSettings reads the settings of topics, and copies the source's other definitions. done gets nil
// settings only if they could not be read.
func (c *controller) readSettings(names []source.Name, done func(map[source.Name][]kafkaconfig.Pair, error)) {
	read := func(definitions source.Definitions, defining error) {
		c.source.Settings(names, confirmed(c, func(settings map[source.Name][]kafkaconfig.Pair, err error) {
			switch {
			case err != nil:
				done(nil, err)
			case definitions.Apply == nil || defining != nil:
				done(settings, defining)
			default:
				c.report.Uncopied = boundedUncopied(definitions.Uncopied)
				definitions.Apply(then(c.task, func(leftOut []Skipped, err error) {
					if err == nil || leftOut != nil {
						c.report.LeftOut = nil
						for _, s := range leftOut[:min(len(leftOut), maxListed)] {
							c.report.LeftOut = append(c.report.LeftOut, shortened(s.Topic, s.Reason))
						}
					}
					done(settings, err)
				}))
			}
		}))
	}
	if definer, ok := c.source.(source.Definer); ok {
		definer.ReadDefinitions(then(c.task, read))
	} else {
		read(source.Definitions{}, nil)
	}
}

// Finished reports whether a switch of the whole mirror has opened all its topics.
func Finished(spec *Spec, topics []Topic) bool {
	return spec.Switch != NoSwitch &&
		!slices.ContainsFunc(topics, func(t Topic) bool { return t.Mirror.Phase.Closed() && t.Note.DivergedFrom == "" })
}

func (c *controller) newTopics(listed []source.Topic) (created []*source.Topic, skipped []Skipped) {
	if c.follows() {
		return selectNew(c.broker, c.selection, listed, c.topics)
	}
	if c.discovers() {
		return nil, c.report.Skipped
	}
	last := lastCopies(c.topics)
	for i := range listed {
		if t := &listed[i]; c.selection.topic(t.Name) && last[t.Name].Topic == nil {
			skipped = append(skipped, skip(t, errors.New("it was not copied before the switch; 'polylog mirror diverged' saves it")))
		}
	}
	return nil, skipped
}

// selectNew returns the selected topics of the source that a mirror with some topics would create,
// and those that it cannot.
func selectNew(b *broker.Broker, s selection, listed []source.Topic, own []Topic) (created []*source.Topic, skipped []Skipped) {
	copied := map[source.Name]bool{}
	for _, t := range own {
		copied[source.Name{Tenant: shard.TenantKey(t.Tenant), Topic: t.Name}] = true
	}
	for i := range listed {
		switch t := &listed[i]; {
		case !s.topic(t.Name) || copied[t.Name]:
		case b.Metadata.TopicOf(t.Tenant, t.Topic) != nil:
			skipped = append(skipped, skip(t, errors.New("a topic, queue or stream of this name exists here, and is never taken over")))
		case t.Err != nil:
			skipped = append(skipped, skip(t, t.Err))
		case len(own)+len(created) >= MaxTopics:
			skipped = append(skipped, skip(t, fmt.Errorf("a mirror copies at most %d topics", MaxTopics)))
		default:
			created = append(created, t)
		}
	}
	return created, skipped
}

func skip(t *source.Topic, reason error) Skipped { return shortened(shownName(t.Name), reason.Error()) }

func shortened(name, reason string) Skipped {
	return Skipped{Topic: name[:min(len(name), maxListedName)], Reason: reason[:min(len(reason), 2*maxListedName)]}
}

// boundedUncopied returns as much of a source's lists as a report holds.
func boundedUncopied(all source.Uncopied) (u source.Uncopied) {
	cut := func(name string) string { return name[:min(len(name), maxListedName)] }
	for _, x := range all.Upstreams[:min(len(all.Upstreams), maxListed)] {
		u.Upstreams = append(u.Upstreams, source.Upstream{Vhost: cut(x.Vhost), Name: cut(x.Name)})
	}
	for _, x := range all.Archives[:min(len(all.Archives), maxListed)] {
		u.Archives = append(u.Archives, source.Archive{Group: cut(x.Group), Topic: cut(x.Topic)})
	}
	for _, id := range all.Deletions[:min(len(all.Deletions), maxListed)] {
		u.Deletions = append(u.Deletions, cut(id))
	}
	return u
}

// shownName returns a topic's name with its tenant, unless that is the default one.
func shownName(n source.Name) string {
	if n.Tenant == "" {
		return n.Topic
	}
	return n.Topic + " in " + n.Tenant
}

var errNoSettings = errors.New("its settings cannot be read: the mirror's user needs the permission DescribeConfigs at the source")

// unknownSettings stand in for the settings that a source withholds. The default retention could remove records
// that the source keeps, such as those of a compacted topic.
var unknownSettings = []kafkaconfig.Pair{{Name: retentionMs, Value: "-1"}, {Name: "retention.bytes", Value: "-1"}}

// withholds reports whether a topic that Settings has left out can be copied nevertheless.
func withholds(from source.Source, name source.Name) bool {
	w, ok := from.(source.Withholder)
	return ok && w.Withholds(name)
}

// create creates topics, and passes done those that were refused.
func (c *controller) create(topics []*source.Topic, settings map[source.Name][]kafkaconfig.Pair, done func([]Skipped)) {
	var refused []Skipped
	each(c.task, topics, func(t *source.Topic, ended func(error)) {
		created := c.after(func(err error) {
			if err != nil {
				refused = append(refused, skip(t, err))
			}
			ended(nil)
		})
		n := t.Definition
		own, ok := settings[t.Name]
		if !ok {
			if !withholds(c.source, t.Name) {
				created(errNoSettings)
				return
			}
			own, n.Mirror.Note = unknownSettings, Note{UnknownSettings: true}.encode()
		}
		n.Tenant, n.Name, n.Partitions, n.Replication, n.Config = t.Tenant, t.Topic, int32(len(t.Partitions)), -1, c.spec.config(own)
		n.Mirror.Job = uint64(c.env.Job.ID)
		n.Mirror.Phase = topic.Copying
		n.Mirror.OwnRetention = c.spec.RetentionMs != 0
		n.Mirror.Source = sourceID(t)
		c.broker.Metadata.CreateTopics(shard.NoClient, []metadata.NewTopic{n}, false, func(r []metadata.TopicResult) { created(r[0].Err) })
	}, func(error) { done(refused) })
}

// config returns the settings of a copy, from those of its source.
func (s *Spec) config(settings []kafkaconfig.Pair) (config []topic.Config) {
	if s.RetentionMs != 0 {
		config = append(config, topic.Config{Name: retentionMs, Value: strconv.FormatInt(s.RetentionMs, 10)})
	}
	for _, p := range settings {
		if !topic.CopiedConfig(p.Name) || s.RetentionMs != 0 && strings.HasPrefix(p.Name, "retention.") {
			continue
		}
		if value, err := topic.LookupConfig(p.Name).Canonical(p.Value); err == nil {
			config = append(config, topic.Config{Name: p.Name, Value: value})
		}
	}
	return config
}

// alter makes the settings of topics follow the source's.
func (c *controller) alter(topics []Topic, settings map[source.Name][]kafkaconfig.Pair, done func(error)) {
	each(c.task, topics, func(t Topic, ended func(error)) {
		own, ok := settings[t.SourceName()]
		if !ok && t.Note.UnknownSettings {
			ended(nil)
			return
		} else if !ok {
			ended(fmt.Errorf("topic %q: %w", t.Name, errNoSettings))
			return
		}
		changes := t.alterable(settingChanges(t.Config, c.spec.config(own)))
		if len(changes) == 0 && t.Note.UnknownSettings { // an earlier refresh has applied them
			note := t.Note
			note.UnknownSettings = false
			t.SetNote(c.broker, note, ended)
			return
		} else if len(changes) == 0 {
			ended(nil)
			return
		}
		c.broker.Metadata.AlterTopics(shard.NoClient,
			[]metadata.AlterTopic{{UUID: t.UUID, Changes: changes}}, false, func(r []metadata.TopicResult) {
				if r[0].Err != nil {
					r[0].Err = fmt.Errorf("copying the settings of %q: %w", t.Name, r[0].Err)
				}
				ended(r[0].Err)
			})
	}, done)
}

// alterable removes the changes of the settings that a stream gets from its declaration and policies, which are copied too.
func (t Topic) alterable(changes []topic.ConfigChange) []topic.ConfigChange {
	isStream := t.Definition != nil && t.Definition.IsStream()
	return slices.DeleteFunc(changes, func(c topic.ConfigChange) bool { return isStream && metadata.StreamControls(t.Mirror, c.Name) })
}

func settingChanges(have, want []topic.Config) (changes []topic.ConfigChange) {
	for _, c := range want {
		if !slices.Contains(have, c) {
			changes = append(changes, topic.ConfigChange{Op: topic.ConfigSet, Name: c.Name, Value: c.Value})
		}
	}
	for _, c := range have {
		if topic.CopiedConfig(c.Name) && !slices.ContainsFunc(want, func(w topic.Config) bool { return w.Name == c.Name }) {
			changes = append(changes, topic.ConfigChange{Op: topic.ConfigDelete, Name: c.Name})
		}
	}
	return changes
}

// grow adds the partitions that the source has gained, and ends the round.
func (c *controller) grow(listed map[source.Name]*source.Topic) {
	grown := slices.DeleteFunc(slices.Clone(c.topics), func(t Topic) bool {
		at := listed[t.SourceName()]
		return at == nil || at.Err != nil || !t.copying() || t.recreated(at) || len(at.Partitions) <= len(t.Partitions)
	})
	each(c.task, grown, func(t Topic, ended func(error)) {
		t.change(c.broker, topic.ChangeMirror{Partitions: int32(len(listed[t.SourceName()].Partitions))}, ended)
	}, func(err error) {
		c.report.outcome(growing, err)
		c.endRound()
	})
}
