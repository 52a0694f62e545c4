package mirrors

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/sql"
)

// namedJobs is the number of inactive jobs that a message names.
const namedJobs = 10

// InactiveJob is an SQL definition or a connector of a mirror's source, as a document that nothing executes until an
// administrator starts it. Its JSON is stored and sent (docs/format/mirror.md), and may hold passwords.
type InactiveJob struct {
	// Source is the id of the cluster from which the job was copied, or "" for a job that is active here.
	Source string `json:"source,omitempty"`
	Vhost  string `json:"vhost"`
	// Kind is one of apitypes.JobType and its siblings.
	Kind string `json:"kind"`
	Name string `json:"name"`

	// Statement is nil for a connector. Stage and Inputs are those of sql.Described.
	Statement *sql.Exported `json:"sql,omitempty"`
	Stage     int           `json:"stage,omitempty"`
	Inputs    []string      `json:"inputs,omitempty"`
	// ByAdministrator says that the statement's owner is an administrator at the source.
	ByAdministrator bool `json:"by_administrator,omitempty"`

	Config rest.Config `json:"config,omitempty"`
	// State is rest.Paused or rest.Stopped, or "" for a connector that is to run.
	State string `json:"state,omitempty"`
	// HasSecret says that Config has a password that is not a reference.
	HasSecret bool `json:"has_secret,omitempty"`
}

// Identity returns what tells the job from the others of this cluster.
func (j *InactiveJob) Identity() []string { return []string{j.Source, j.Vhost, j.Kind, j.Name} }

// String names the job, without its definition.
func (j *InactiveJob) String() string { return describeJob(j.Summary()) }

// Summary returns what monitoring users may know about the job.
func (j *InactiveJob) Summary() apitypes.MirrorJob {
	return apitypes.MirrorJob{Name: j.Name, Vhost: j.Vhost, Kind: j.Kind}
}

func describeJob(j apitypes.MirrorJob) string {
	if j.Vhost == metadata.DefaultTenant {
		return fmt.Sprintf("%s '%s'", j.Kind, j.Name)
	}
	return fmt.Sprintf("%s '%s' in vhost '%s'", j.Kind, j.Name, j.Vhost)
}

// ListJobs names the first few of some jobs.
func ListJobs(jobs []apitypes.MirrorJob) string {
	var names []string
	for _, j := range jobs[:min(len(jobs), namedJobs)] {
		names = append(names, describeJob(j))
	}
	if more := len(jobs) - namedJobs; more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}

func (j *InactiveJob) parameterKey() metadata.ParameterKey {
	key := mirror.KeyOf(ops.InactiveJobComponent, fmt.Sprintf("%q", j.Identity()))
	return metadata.ParameterKey{Component: ops.InactiveJobComponent, Tenant: j.Vhost, Name: hex.EncodeToString(key[:])}
}

// Store durably creates or replaces the document.
func (j *InactiveJob) Store(n ops.Node, done func(error)) {
	value, _ := json.Marshal(j) // it has only text, numbers and flags
	n.Broker().Metadata.PutParameter(shard.NoClient,
		&metadata.Parameter{Key: j.parameterKey(), Value: value}, func(_ bool, err error) { done(err) })
}

// Delete deletes the document. A missing one is no error.
func (j *InactiveJob) Delete(b *broker.Broker, done func(error)) {
	b.Metadata.DeleteParameter(shard.NoClient, j.parameterKey(), func(err error) {
		if errors.Is(err, broker.ErrUnknownParameter) {
			err = nil
		}
		done(err)
	})
}

// InactiveJobs returns the documents of all mirrors, in the order in which they can start. Connectors come last, so
// that queries get all that a source writes. It checks no permissions, and does not block.
func InactiveJobs(b *broker.Broker) (all []*InactiveJob) {
	for _, p := range b.Metadata.Parameters() {
		if p.Component != ops.InactiveJobComponent {
			continue
		}
		if j := new(InactiveJob); json.Unmarshal(p.Value, j) == nil {
			all = append(all, j)
		}
	}
	phases := map[string]int{apitypes.JobType: -1, apitypes.JobSink: 1, apitypes.JobSource: 2}
	slices.SortFunc(all, func(x, y *InactiveJob) int {
		return cmp.Or(cmp.Compare(phases[x.Kind], phases[y.Kind]), cmp.Compare(x.Stage, y.Stage), slices.Compare(x.Identity(), y.Identity()))
	})
	return all
}

// InactiveJobsFrom returns the InactiveJobs that were copied from one cluster.
func InactiveJobsFrom(b *broker.Broker, cluster string) []*InactiveJob {
	return slices.DeleteFunc(InactiveJobs(b), func(j *InactiveJob) bool { return j.Source != cluster })
}

// SummarizeJobs returns the Summary of each job.
func SummarizeJobs(jobs []*InactiveJob) (all []apitypes.MirrorJob) {
	for _, j := range jobs {
		all = append(all, j.Summary())
	}
	return all
}

// DeleteOrphanedJobs deletes the inactive jobs whose source no mirror names any more, and returns them. It blocks.
func DeleteOrphanedJobs(ctx context.Context, b *broker.Broker) (deleted []*InactiveJob, _ error) {
	all := InactiveJobs(b) // before the mirrors, so that the documents of a new mirror are no orphans
	sources := map[string]bool{}
	for _, j := range b.Metadata.Jobs().Jobs.All() {
		if j.Kind != mirror.KindName {
			continue
		}
		spec, err := mirror.SpecOf(j)
		if err != nil {
			return nil, err
		}
		sources[spec.Source.Cluster] = true
	}
	for _, j := range slices.DeleteFunc(all, func(j *InactiveJob) bool { return sources[j.Source] }) {
		if err := broker.AwaitContext(ctx, func(done func(error)) { j.Delete(b, done) }); err != nil {
			return deleted, fmt.Errorf("deleting the copy of the %s: %w", j, err)
		}
		deleted = append(deleted, j)
	}
	return deleted, nil
}

// UnstartedJobs says what an operator must do about a mirror's inactive jobs.
func UnstartedJobs(name string, jobs []apitypes.MirrorJob) string {
	return fmt.Sprintf("the source's SQL and connectors do not run here until 'polylog mirror start-jobs %s' (%s)", name, ListJobs(jobs))
}
