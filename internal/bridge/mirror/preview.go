package mirror

import (
	"context"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/coordinator"
	"github.com/polylog-mq/polylog/internal/broker/mirrors"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// This file compares the standby with a source that has gone back: before the operator accepts that, to show what
// would change, and afterwards, to show what cannot.

// difference compares the offsets that a topic and its source have removed.
type difference struct {
	Topic
	// missing counts those that only the copy has removed, and surplus those that only the source has.
	missing, surplus int64
	// consumers is set if the state of queues, share groups or Redis groups differs.
	consumers bool
}

func missingText(offsets int64) string {
	return fmt.Sprintf("lacks records that were deleted or settled here, and that the source has again since it went back (offsets: %d); "+
		"to copy it anew, delete it here", offsets)
}

// differences compares the topics that are being copied. It blocks. It reads this cluster first, so that nothing
// counts as missing that the source has removed meanwhile.
func (k *Kind) differences(
	ctx context.Context, from source.Source, all []Topic, listed map[source.Name]*source.Topic,
) (found []difference, err error) {
	var topics []*shard.Topic
	var own []*shard.Partition
	var theirs []source.Partition
	var owner []int // the index in found of each partition
	for _, t := range all {
		if at := listed[t.SourceName()]; at != nil && at.Err == nil && t.copying() && !t.recreated(at) && t.Note.DivergedFrom == "" {
			n := min(len(t.Partitions), len(at.Partitions))
			own = append(own, t.Partitions[:n]...)
			theirs = append(theirs, at.Partitions[:n]...)
			owner = append(owner, slices.Repeat([]int{len(found)}, n)...)
			topics, found = append(topics, t.Topic), append(found, difference{Topic: t})
		}
	}
	here, err := broker.AwaitValueContext(ctx, func(done func([]mirrors.Position, error)) { k.Broker.Mirrors.Positions(own, done) })
	if err != nil {
		return nil, err
	}
	there, err := broker.AwaitValueContext(ctx, func(done func([]source.Ends, error)) { from.Ends(theirs, done) })
	if err != nil {
		return nil, err
	}
	for i, e := range there {
		if d := &found[owner[i]]; e.Err != nil {
			return nil, fmt.Errorf("reading the end of %q at the source: %w", d.Name, e.Err)
		} else if !d.Mirror.OwnRetention {
			d.missing += int64(max(min(here[i].LogStart, e.High)-e.Start, 0))
			d.surplus += int64(max(min(e.Start, here[i].End)-here[i].LogStart, 0))
		}
	}
	if comparer, ok := from.(source.Comparer); ok {
		states, err := comparer.CompareState(ctx, topics)
		if err != nil {
			return nil, err
		}
		for i, s := range states {
			d := &found[i]
			d.missing, d.surplus, d.consumers = d.missing+s.DeletedHere, d.surplus+s.DeletedThere, s.Consumers
		}
	}
	return found, nil
}

// countMissing reports the records that an accepted rollback cannot bring back. It repeats that until the source
// has removed them too.
func (c *controller) countMissing(listed map[source.Name]*source.Topic) {
	lacks := func(t Topic) bool { return t.copying() && c.report.topic(t.ID).Missing > 0 }
	if c.report.Rollback.At == 0 || c.counted && !slices.ContainsFunc(c.topics, lacks) || !c.startRefresh(&c.missing) {
		return
	}
	c.counted = true
	ended := then(c.task, func(found []difference, err error) {
		for _, d := range found {
			c.report.topic(d.ID).Missing = d.missing
		}
		c.counted = c.counted && err == nil
		c.endRefresh(&c.missing, counting, err)
		c.commit()
	})
	from, topics := c.source, c.topics
	c.kind.Go(func() { ended(c.kind.differences(context.Background(), from, topics, listed)) }) // each call ends by itself
}

// preview is one call of PreviewRollback.
type preview struct {
	*Kind
	*Status
	from      source.Source
	listed    map[source.Name]*source.Topic
	selection selection
	// own has the mirror's topics, and copies those that would follow the source.
	own    []Topic
	copies []difference
	// created has the topics that would be copied anew.
	created []*source.Topic
}

// PreviewRollback describes what accepting a mirror's rollback would change here, a line for each object, and for
// at most maxListed of each kind. It blocks, and changes nothing in either cluster. It fails until the mirror has
// found all topics that the source no longer continues.
func (k *Kind) PreviewRollback(ctx context.Context, s *Status) (lines []string, err error) {
	from, listed, err := k.dialAndList(ctx, s.Spec)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	p := &preview{Kind: k, Status: s, from: from, listed: byName(listed), own: TopicsOf(k.Broker, s.Job.ID)}
	if p.selection, err = s.Spec.selection(); err != nil {
		return nil, err
	}
	if err := p.requireCompared(ctx); err != nil {
		return nil, err
	}
	for i := range p.own {
		if t := &p.own[i]; p.listed[t.SourceName()] != nil && !t.recreated(p.listed[t.SourceName()]) {
			t.Note.Gone = false // as deleteGone would decide
		}
	}
	p.created, _ = selectNew(k.Broker, p.selection, listed, p.own)
	if p.copies, err = k.differences(ctx, from, p.own, p.listed); err != nil {
		return nil, err
	}
	for _, describe := range []func(context.Context) ([]string, error){p.records, p.settings, p.offsets, p.acls, p.others, p.delays} {
		some, err := describe(ctx)
		if err != nil {
			return nil, err
		}
		if len(some) > maxListed {
			some = append(some[:maxListed], fmt.Sprintf("and %d more of this kind", len(some)-maxListed))
		}
		lines = append(lines, some...)
	}
	if s.Spec.Registry != nil {
		lines = append(lines, "schemas: takes the source's settings and deletions; versions that the source lacks stay")
	}
	return lines, nil
}

// requireCompared returns an error if a topic that is being copied is still going to stop or to be marked as gone.
// The tasks need some seconds for that, and do nothing during a pause.
func (p *preview) requireCompared(ctx context.Context) error {
	unfinished := func(t Topic) error {
		return fmt.Errorf("it has not finished comparing %q, which the source no longer continues; try again in some seconds, "+
			"and if the mirror is paused or has failed, first resume it without --accept-rollback", shownName(t.SourceName()))
	}
	var all []*comparison
	for _, t := range p.own {
		switch at := p.listed[t.SourceName()]; {
		case !t.copying() || t.Note.DivergedFrom != "":
		case at == nil || t.recreated(at):
			return unfinished(t)
		case at.Err != nil:
			return fmt.Errorf("topic %q: %w", shownName(at.Name), at.Err)
		default:
			for i, own := range t.Partitions {
				all = append(all, &comparison{topic: t, own: own, at: partitionOf(at, i)})
			}
		}
	}
	err := p.compareLastRecords(ctx, p.from, all)
	if i := slices.IndexFunc(all, func(x *comparison) bool { return x.parted != nil }); i >= 0 {
		return unfinished(all[i].topic)
	}
	return err
}

func topicLine(t Topic, format string, args ...any) string {
	return fmt.Sprintf("topic %q: ", shownName(t.SourceName())) + fmt.Sprintf(format, args...)
}

func (p *preview) records(context.Context) (lines []string, _ error) {
	for _, t := range p.own {
		if t.gone() {
			lines = append(lines, topicLine(t, "is deleted with its messages, because the source lacks it"))
		} else if t.Mirror.Phase.Copies() && t.Note.Stopped != "" {
			lines = append(lines, topicLine(t, "stays stopped, and keeps its records and offsets"))
		}
	}
	for _, d := range p.copies {
		if d.surplus > 0 {
			lines = append(lines, topicLine(d.Topic, "loses records that the source has deleted or settled (offsets: %d)", d.surplus))
		}
		if d.missing > 0 {
			lines = append(lines, topicLine(d.Topic, "still %s", missingText(d.missing)))
		}
		if d.consumers {
			lines = append(lines, topicLine(d.Topic, "takes the source's %s; what is settled here stays settled", consumerState(d.Topic)))
		}
	}
	for _, t := range p.created {
		lines = append(lines, fmt.Sprintf("topic %q: is created and copied", shownName(t.Name)))
	}
	return lines, nil
}

// consumerState names what a topic's kind stores about its consumers.
func consumerState(t Topic) string {
	switch {
	case !t.IsLog():
		return "settlements and delivery counts"
	case t.Definition == nil:
		return "state of share groups"
	}
	return "Redis groups, pending entries and state of share groups"
}

func (p *preview) settings(ctx context.Context) (lines []string, _ error) {
	var names []source.Name
	for _, d := range p.copies {
		names = append(names, d.SourceName())
	}
	if len(names) == 0 {
		return nil, nil
	}
	all, err := broker.AwaitValueContext(ctx, func(done func(map[source.Name][]kafkaconfig.Pair, error)) { p.from.Settings(names, done) })
	if err != nil {
		return nil, err
	}
	for _, d := range p.copies {
		if settings, ok := all[d.SourceName()]; ok {
			for _, c := range d.alterable(settingChanges(d.Config, p.Spec.config(settings))) {
				lines = append(lines, topicLine(d.Topic, "takes the source's %s", c.Name))
			}
		}
	}
	return lines, nil
}

// offsets names the groups' offsets that would go back.
func (p *preview) offsets(ctx context.Context) (lines []string, _ error) {
	if p.Spec.Groups == "" {
		return nil, nil
	}
	groups, err := broker.AwaitValueContext(ctx, func(done func([]source.Group, error)) {
		p.from.Offsets(p.selection.groups.MatchString, done)
	})
	if err != nil {
		return nil, err
	}
	type key struct {
		group, topic string
		partition    int32
	}
	theirs, follows := map[key]record.Offset{}, map[source.Name]bool{}
	for _, d := range p.copies {
		follows[d.SourceName()] = true
	}
	for _, g := range slices.DeleteFunc(groups, func(g source.Group) bool { return slices.Contains(p.Moved, g.Name) }) {
		for _, o := range g.Offsets {
			theirs[key{g.Name, o.Topic, o.Partition}] = o.Offset
		}
	}
	for _, id := range p.Broker.Shards() {
		own, err := broker.AwaitValueContext(ctx, func(done func([]coordinator.GroupSurvey, error)) {
			p.Broker.Groups.SurveyGroups(id, "", done)
		})
		if err != nil {
			return nil, err
		}
		for i := range own {
			for _, o := range own[i].Offsets {
				if to, ok := theirs[key{own[i].Group, o.Name, o.Partition}]; ok && to < o.Offset && follows[source.Name{Topic: o.Name}] {
					lines = append(lines, fmt.Sprintf("group %q: goes back from offset %d to %d in partition %d of %q",
						own[i].Group, o.Offset, to, o.Partition, o.Name))
				}
			}
		}
	}
	slices.Sort(lines)
	return lines, nil
}

func (p *preview) acls(ctx context.Context) (lines []string, _ error) {
	if !p.Spec.ACLs {
		return nil, nil
	}
	all, err := broker.AwaitValueContext(ctx, func(done func([]access.Rule, error)) { p.from.Rules(done) })
	if err != nil {
		return nil, err
	}
	wanted, _, err := p.selection.rules(all, p.Broker.Metadata.Users())
	if err != nil {
		return nil, err
	}
	added, removed, _ := ruleChanges(p.Broker.Metadata.OwnRules(), wanted, LoadOwned(p.Broker, rulesList(p.Job.ID)))
	for _, r := range removed {
		lines = append(lines, fmt.Sprintf("ACL %q: is deleted", r.String()))
	}
	for _, r := range added {
		lines = append(lines, fmt.Sprintf("ACL %q: is created", r.String()))
	}
	return lines, nil
}

func (p *preview) others(ctx context.Context) ([]string, error) {
	if comparer, ok := p.from.(source.Comparer); ok {
		return comparer.Preview(ctx, uint64(p.Job.ID))
	}
	return nil, nil
}

// delays names the topics that the other changes wait for.
func (p *preview) delays(context.Context) (lines []string, _ error) {
	if _, hasItems := p.from.(source.ItemReader); hasItems {
		if name := itemHolder(p.own); name != "" {
			lines = append(lines, fmt.Sprintf("Redis strings and DynamoDB items: none changes while %q is not following", name))
		}
	}
	for i := range p.Topics {
		if t := &p.Topics[i]; t.LateRecords > 0 {
			lines = append(lines, topicLine(t.Topic, "%s", t.WaitsFor))
		}
	}
	return lines, nil
}
