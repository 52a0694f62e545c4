package definitions

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/connectors"
	"github.com/polylog-mq/polylog/internal/ops/mirrors"
)

// jobStart is one request to start a mirror's inactive jobs.
type jobStart struct {
	*ops.Operator
	asked *apitypes.MirrorJobsStart
	// copied holds the keys of the definitions that have come from the mirror's source.
	copied map[mirror.Key]bool
	// active holds this cluster's own jobs, as of the request's start.
	active []mirrors.InactiveJob
}

// StartJobs creates the SQL definitions and connectors that a mirror has copied, once the mirror has been switched as
// a whole. It needs an administrator. It starts nothing while a job needs a decision that the request lacks. A job that
// fails stays inactive and the others go on, so the request can be repeated. It blocks.
func StartJobs(ctx context.Context, o *ops.Operator, name string, asked *apitypes.MirrorJobsStart) (*apitypes.MirrorJobsResult, error) {
	source, jobs, err := mirrors.For(o).MirrorJobs(name)
	if err != nil {
		return nil, err
	}
	if !slices.Contains([]string{"", apitypes.StartEarliest, apitypes.StartLatest}, asked.Streams) {
		return nil, ops.Errorf(ops.Invalid, "the queries of streams start at %s or %s, not at %q",
			apitypes.StartEarliest, apitypes.StartLatest, asked.Streams)
	}
	if !asked.DryRun && len(o.Node().Mirrors().Following(source)) > 0 {
		return nil, ops.Errorf(ops.Conflict, "the source of the mirror '%s' is still being copied; first promote or fail over each mirror of it as a whole", name)
	}
	if jobs, err = chooseJobs(jobs, o.Tenant, asked.Jobs); err != nil {
		return nil, err
	}
	s := &jobStart{o, asked, mirror.LoadOwned(o.Node().Broker(), source), newExport(o.Node(), "").activeJobs()}
	result := &apitypes.MirrorJobsResult{Jobs: make([]apitypes.MirrorJob, len(jobs))}
	for i, j := range jobs {
		r := &result.Jobs[i]
		*r = j.Summary()
		r.Outcome, r.Remark = apitypes.JobReady, s.effect(j)
		if err := s.checkDecision(ctx, j); err != nil && !asked.DryRun {
			return nil, fmt.Errorf("nothing was started, because of the %s: %w", j, err)
		} else if err != nil {
			r.Outcome, r.Remark = apitypes.JobBlocked, err.Error()
		}
	}
	for i := 0; i < len(jobs) && !asked.DryRun; i++ {
		s.carryOut(ctx, jobs[i], &result.Jobs[i])
	}
	return result, ctx.Err()
}

// chooseJobs returns the named jobs of a vhost, or all if there is no name.
func chooseJobs(jobs []*mirrors.InactiveJob, vhost string, names []string) ([]*mirrors.InactiveJob, error) {
	if len(names) == 0 {
		return jobs, nil
	}
	jobs = slices.DeleteFunc(jobs, func(j *mirrors.InactiveJob) bool { return j.Vhost != vhost || !slices.Contains(names, j.Name) })
	for _, name := range names {
		if !slices.ContainsFunc(jobs, func(j *mirrors.InactiveJob) bool { return j.Name == name }) {
			return nil, ops.Errorf(ops.NotFound, "the mirror has no inactive job '%s' in vhost '%s'", name, vhost)
		}
	}
	return jobs, nil
}

// namesake returns the active job that has taken an inactive one's name, or nil.
func (s *jobStart) namesake(j *mirrors.InactiveJob) *mirrors.InactiveJob {
	for i := range s.active {
		a := &s.active[i]
		if a.Vhost == j.Vhost && a.Name == j.Name && (a.Statement == nil) == (j.Statement == nil) &&
			(a.Kind == apitypes.JobType) == (j.Kind == apitypes.JobType) {
			return a
		}
	}
	return nil
}

func sameDefinition(x, y *mirrors.InactiveJob) bool {
	if x.Statement == nil {
		return maps.Equal(x.Config, y.Config)
	}
	return x.Statement.Statement == y.Statement.Statement
}

// effect says how a job continues once it is started.
func (s *jobStart) effect(j *mirrors.InactiveJob) string {
	if s.asked.Discard {
		return "its copied definition is deleted"
	}
	if a := s.namesake(j); a != nil && sameDefinition(a, j) {
		return "it exists here already"
	} else if a != nil {
		return errNameTaken.Error()
	}
	var effects []string
	switch {
	case j.Kind == apitypes.JobSink:
		effects = append(effects, "continues from its verified position, or else its group's offsets")
	case j.Kind == apitypes.JobSource:
		effects = append(effects, "starts without a position, so the changes that the mirror had not copied are lost; a snapshot, if snapshot.mode "+
			"allows one, repairs all but the deletes: a PostgreSQL source warns until you have compared the copies and acknowledged that")
	case j.Kind == apitypes.JobTableQuery:
		effects = append(effects, "clears its topic, and rebuilds the table from the start of its input")
	case j.Kind == apitypes.JobStreamQuery && s.asked.Streams == apitypes.StartEarliest:
		effects = append(effects, "reads its input from the start, and writes earlier results again, which tables and sinks then get twice")
	case j.Kind == apitypes.JobStreamQuery:
		effects = append(effects, "reads only new input, so rows that the source had not processed or joined get no result")
	}
	if j.State != "" || j.Statement != nil && j.Statement.Paused {
		effects = append(effects, "waits until it is resumed, as at the source")
	}
	if j.Statement != nil && s.statementOf(j).OwnerDeleted {
		effects = append(effects, fmt.Sprintf("its owner '%s' was not copied, so a query waits until ALTER QUERY names an owner", j.Statement.Owner))
	}
	return strings.Join(effects, "; ")
}

var errNameTaken = errors.New("another definition has its name here; delete that, or discard this one")

// checkDecision returns an error if starting a job would repeat or lose results in a way that the request has not accepted.
func (s *jobStart) checkDecision(ctx context.Context, j *mirrors.InactiveJob) error {
	switch {
	case s.asked.Discard || s.namesake(j) != nil:
		return nil
	case j.Kind == apitypes.JobStreamQuery && s.asked.Streams == "":
		return ops.Errorf(ops.Conflict, "its position is not copied; choose --streams earliest, which repeats results, or --streams latest, which leaves a gap")
	case j.Kind != apitypes.JobTableQuery || s.asked.AcceptRemovedInput:
		return nil
	}
	b := s.Node().Broker()
	for _, name := range j.Inputs {
		t := b.Metadata.TopicOf(j.Vhost, name)
		if t == nil || t.Settings.Compact && !t.Settings.Delete { // the statement reports a missing topic
			continue
		}
		if err := b.RenewBounds(ctx, t.Partitions, shard.Fresh); err != nil {
			return fmt.Errorf("reading the log start of '%s': %w", name, err)
		}
		for _, p := range t.Partitions {
			if bounds, _ := p.LastBounds(); bounds.Start > 0 {
				return ops.Errorf(ops.Conflict, "records of its input '%s' have been removed, so the rebuilt table would lack their results; "+
					"--accept-removed-input rebuilds it anyway", name)
			}
		}
	}
	return nil
}

// carryOut starts or discards a job, and then deletes its document.
func (s *jobStart) carryOut(ctx context.Context, j *mirrors.InactiveJob, r *apitypes.MirrorJob) {
	err := ctx.Err()
	switch a := s.namesake(j); {
	case err != nil, s.asked.Discard, a != nil && sameDefinition(a, j):
	case a != nil:
		err = errNameTaken
	case j.Statement != nil:
		err = s.execute(ctx, j)
	default:
		err = s.createConnector(ctx, j, r)
	}
	if err == nil {
		err = broker.AwaitContext(ctx, func(done func(error)) { j.Delete(s.Node().Broker(), done) })
	}
	switch {
	case err != nil:
		r.Outcome, r.Remark = apitypes.JobFailed, err.Error()
	case s.asked.Discard:
		r.Outcome = apitypes.JobDiscarded
	default:
		r.Outcome = apitypes.JobStarted
	}
}

// statementOf returns a job's statement as it is executed here. A user that the mirror has not created may be someone
// else than the source's user of that name, and lends no rights. An administrator's statement then goes to the
// administrator who starts it, and any other gets no owner.
func (s *jobStart) statementOf(j *mirrors.InactiveJob) *statementInfo {
	x := &statementInfo{j.Vhost, *j.Statement}
	switch {
	case x.Owner == "" || x.OwnerDeleted:
	case s.copied[keyOf(&User{Name: x.Owner})] && s.Node().Broker().Metadata.AccessSnapshot().User(x.Owner) != nil:
	case j.ByAdministrator:
		x.Owner = ""
	default:
		x.OwnerDeleted = true
	}
	start := map[string]string{apitypes.JobTableQuery: apitypes.StartEarliest, apitypes.JobStreamQuery: s.asked.Streams}[j.Kind]
	if start != "" {
		x.Properties = map[string]string{}
		maps.Copy(x.Properties, j.Statement.Properties)
		x.Properties["auto.offset.reset"] = start
	}
	return x
}

func (s *jobStart) execute(ctx context.Context, j *mirrors.InactiveJob) error {
	im, err := newImport(ctx, s.Operator, Options{})
	if err == nil {
		_, err = im.apply(ctx, s.statementOf(j).definition(im))
	}
	return err
}

// createConnector creates a connector with the rights of the administrator who starts it.
func (s *jobStart) createConnector(ctx context.Context, j *mirrors.InactiveJob, r *apitypes.MirrorJob) error {
	o, err := ops.NewOperator(s.Node(), s.Who, j.Vhost)
	if err != nil {
		return err
	}
	c, err := connectors.For(o)
	if err != nil {
		return err
	}
	created, _, err := c.Put(ctx, connect.Request{Name: j.Name, Config: j.Config, Create: true, State: j.State, TakesOver: true})
	for _, warning := range created.Warnings {
		r.Remark += "; " + warning
	}
	return err
}
