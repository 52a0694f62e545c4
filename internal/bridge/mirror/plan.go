package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/schemas"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/coordinator"
	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Plan is what a new mirror would copy now.
type Plan struct {
	Topics                  []PlannedTopic
	Skipped                 []Skipped
	Groups, Rules, Subjects int
	// HeldBack is like Status.HeldBack.
	HeldBack []string
	// Warnings name topics without settings and groups that may get no offsets, or say what a new
	// definition does to the ACLs that the old one has copied.
	Warnings []string
	// Cluster is the id for source.Address.
	Cluster string
}

// PlannedTopic is a topic that a new mirror would create. Records is the number of offsets in its logs.
type PlannedTopic struct {
	Name       string
	Partitions int
	Records    int64
}

// dialAndList connects to a source and lists its topics. It blocks. Unless it fails, the caller must close the source.
func (k *Kind) dialAndList(ctx context.Context, spec *Spec) (source.Source, []source.Topic, error) {
	from, err := k.dial(spec)
	if err != nil {
		return nil, nil, err
	}
	listed, err := broker.AwaitValueContext(ctx, func(done func([]source.Topic, error)) { from.Topics(nil, done) })
	if err != nil {
		from.Close()
		return nil, nil, err
	}
	return from, listed, nil
}

// Plan makes each kind of request that a mirror would make, so that a wrong address, login or
// permission is an error now. It blocks, and changes nothing. replaced is the mirror whose definition
// spec replaces, or nil.
func (k *Kind) Plan(ctx context.Context, spec *Spec, replaced *job.Job) (*Plan, error) {
	sel, err := spec.selection()
	if err != nil {
		return nil, err
	}
	from, listed, err := k.dialAndList(ctx, spec)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	var own []Topic
	if replaced != nil {
		own = TopicsOf(k.Broker, replaced.ID)
		if err := checkSameSource(replaced, own, from.Cluster(), listed); err != nil {
			return nil, err
		}
	}
	created, skipped := selectNew(k.Broker, sel, listed, own)
	for at, i := byName(listed), 0; i < len(own); i++ {
		if t := at[own[i].SourceName()]; t != nil && t.Err == nil && own[i].copying() {
			created = append(created, t)
		}
	}
	p := &Plan{Skipped: skipped, Cluster: from.Cluster()}
	if err := p.addTopics(ctx, from, created); err != nil {
		return nil, err
	}
	if spec.Groups != "" {
		if err := k.planGroups(ctx, from, sel, replaced == nil && !spec.FillGroups, p); err != nil {
			return nil, err
		}
	}
	var rules []access.Rule
	if spec.ACLs {
		rules, err = broker.AwaitValueContext(ctx, func(done func([]access.Rule, error)) { from.Rules(done) })
		if err == nil {
			rules, p.HeldBack, err = sel.rules(rules, k.Broker.Metadata.Users())
		}
		p.Rules = len(rules)
		if err != nil {
			return nil, err
		}
	}
	if replaced != nil {
		p.Warnings = append(p.Warnings, k.ruleWarnings(replaced, spec, rules)...)
	}
	if err := k.planSummary(ctx, from, spec, p); err != nil || spec.Registry == nil {
		return p, err
	}
	if other, _ := k.registryMirror(); other != nil && (replaced == nil || other.ID != replaced.ID) {
		return nil, fmt.Errorf("the mirror %q already copies schemas, and two sources would give out the same ids", other.Name)
	}
	return p, k.withRegistry(spec, func(c *schemas.Copier) error {
		subjects, err := c.Subjects(ctx)
		p.Subjects = len(subjects)
		return err
	})
}

// planGroups counts the groups whose offsets would be copied. With warn, it also names those that exist here.
func (k *Kind) planGroups(ctx context.Context, from source.Source, sel selection, warn bool, p *Plan) error {
	groups, err := broker.AwaitValueContext(ctx, func(done func([]source.Group, error)) { from.Offsets(sel.groups.MatchString, done) })
	if err != nil {
		return err
	}
	groups = slices.DeleteFunc(groups, func(g source.Group) bool {
		return !slices.ContainsFunc(g.Offsets, func(o source.Offset) bool { return sel.topic(source.Name{Topic: o.Topic}) })
	})
	p.Groups = len(groups)
	if !warn {
		return nil
	}
	var existing []string
	for _, g := range groups {
		found, err := broker.AwaitValueContext(ctx, func(done func([]coordinator.GroupSurvey, error)) {
			k.Broker.Groups.SurveyGroups(k.Broker.Groups.HomeOf(g.Name), g.Name, done)
		})
		if err != nil {
			return fmt.Errorf("looking for the group %q here: %w", g.Name, err)
		}
		if len(found) > 0 {
			existing = append(existing, g.Name)
		}
	}
	if len(existing) > 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf("some of the groups exist here (%d, such as %q), and a group that has been used here gets no offsets; "+
			"with --fill-groups it gets those that it lacks", len(existing), existing[0]))
	}
	return nil
}

// ruleWarnings describes the copied ACLs that a mirror's new definition no longer wants.
func (k *Kind) ruleWarnings(replaced *job.Job, spec *Spec, wanted []access.Rule) []string {
	old := following(k.Broker, replaced)
	_, left, _ := ruleChanges(k.Broker.Metadata.OwnRules(), wanted, LoadOwned(k.Broker, rulesList(replaced.ID)))
	switch {
	case len(left) == 0 || old == nil:
	case spec.ACLs:
		return []string{fmt.Sprintf("copied ACLs are removed (%d, such as %q)", len(left), left[0].String())}
	case old.ACLs:
		return []string{fmt.Sprintf("without --acls, the copied ACLs stay and no longer follow the source (%d, such as %q); "+
			"'polylog permission revoke' removes a grant", len(left), left[0].String())}
	}
	return nil
}

// planSummary checks that the source can describe its history, and notes it in a plan if its schemas are left out.
func (k *Kind) planSummary(ctx context.Context, from source.Source, spec *Spec, p *Plan) error {
	reader, ok := from.(source.Summarizer)
	if !ok {
		return nil
	}
	subjects, err := reader.Subjects(ctx)
	if spec.Registry == nil {
		p.Skipped = append(p.Skipped, skippedSchemas(k.Broker, p.Cluster, subjects)...)
	}
	return err
}

// checkSameSource refuses to point a mirror at another cluster. A source that was restored has a new id, and so
// has one that is now read through another protocol. The ids of its topics tell it from a stranger.
func checkSameSource(replaced *job.Job, own []Topic, cluster string, listed []source.Topic) error {
	old, err := SpecOf(replaced)
	if err != nil || old.Source.Cluster == cluster {
		return err
	}
	named := byName(listed)
	if slices.ContainsFunc(own, func(t Topic) bool {
		at := named[t.SourceName()]
		return at != nil && t.Mirror.Source != "" && t.Mirror.Source == sourceID(at)
	}) {
		return nil
	}
	return fmt.Errorf("the address leads to another cluster than the one that the mirror copies (its id is %.64q, not %.64q); "+
		"check the address, or create a second mirror", cluster, old.Source.Cluster)
}

// addTopics reads the settings and ends of topics, and tries to fetch from them.
func (p *Plan) addTopics(ctx context.Context, from source.Source, topics []*source.Topic) error {
	var names []source.Name
	var partitions []source.Partition
	for _, t := range topics {
		names, partitions = append(names, t.Name), append(partitions, t.Partitions...)
	}
	ends, err := broker.AwaitValueContext(ctx, func(done func([]source.Ends, error)) { from.Ends(partitions, done) })
	if err != nil {
		return err
	}
	settings, err := broker.AwaitValueContext(ctx, func(done func(map[source.Name][]kafkaconfig.Pair, error)) { from.Settings(names, done) })
	if err != nil {
		return err
	}
	if err := tryFetch(ctx, from, partitions, ends); err != nil {
		return err
	}
	var withheld []string
	for _, t := range topics {
		planned := PlannedTopic{Name: shownName(t.Name), Partitions: len(t.Partitions)}
		if _, ok := settings[t.Name]; !ok {
			if !withholds(from, t.Name) {
				return fmt.Errorf("topic %q: %w", t.Topic, errNoSettings)
			}
			withheld = append(withheld, t.Topic)
		}
		for i, e := range ends[:len(t.Partitions)] {
			if e.Err != nil && t.Partitions[i].Leader != source.NoLeader {
				return fmt.Errorf("partition %d of %q, whose leader is the source's node %d: %w", i, t.Topic, t.Partitions[i].Leader, e.Err)
			}
			planned.Records += int64(max(e.High-e.Start, 0))
		}
		p.Topics, ends = append(p.Topics, planned), ends[len(t.Partitions):]
	}
	if len(withheld) > 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf("the source refuses DescribeConfigs for some topics (%d, such as %q), so their retention, cleanup.policy "+
			"and other settings are not copied; after the switch they keep all records until you set those", len(withheld), withheld[0]))
	}
	return nil
}

// tryFetch fetches at the ends of one leader's partitions, to find a missing permission.
func tryFetch(ctx context.Context, from source.Source, partitions []source.Partition, ends []source.Ends) error {
	var wants []source.Want
	for i, p := range partitions {
		if ends[i].Err == nil && (len(wants) == 0 || p.Leader == wants[0].Leader) {
			wants = append(wants, source.Want{Partition: p, Offset: ends[i].High, LastEpoch: source.NoEpoch})
		}
	}
	if len(wants) == 0 {
		return nil
	}
	results, err := broker.AwaitValueContext(ctx, func(done func([]source.Fetched, error)) { from.Fetch(wants, 1, done) })
	for i, r := range results {
		if errors.Is(r.Err, access.ErrDenied) {
			return fmt.Errorf("topic %q: %w", wants[i].Topic, r.Err)
		}
	}
	return err
}
