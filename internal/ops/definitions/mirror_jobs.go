package definitions

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/mirrors"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/parameter"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// A mirror copies SQL and connectors as inactive documents. It must not execute them: a table's query would clear
// its topic, and a connector would compete with the source's. start_jobs.go executes them after the switch.

const partJobs = "jobs"

// jobs returns this cluster's SQL and connectors, and then its inactive ones, which a standby of a standby needs.
func (e *exporting) jobs() []mirrors.InactiveJob {
	list := e.activeJobs()
	for _, j := range mirrors.InactiveJobs(e.broker) {
		list = append(list, *j)
	}
	return list
}

func (e *exporting) activeJobs() (list []mirrors.InactiveJob) {
	engine, connectors := e.node.SQL(), e.node.Connectors()
	if engine == nil || connectors == nil {
		e.err = cmp.Or(e.err, errors.New("the node is starting"))
		return nil
	}
	for _, vhost := range e.vhosts {
		all, err := engine.ExportDescribed(shard.TenantKey(vhost))
		for i := range all {
			list = append(list, e.statementJob(vhost, &all[i]))
		}
		e.err = cmp.Or(e.err, err)
	}
	for _, c := range connectors.All() {
		state := c.State()
		if state == rest.Deleted {
			continue
		}
		d := connectors.Describe(c)
		j := mirrors.InactiveJob{
			Vhost:     route.TenantName(c.Tenant()),
			Kind:      apitypes.JobSource,
			Name:      d.Name,
			Config:    d.Config,
			HasSecret: connectors.StoresSecret(c),
		}
		if d.Type == rest.Sink {
			j.Kind = apitypes.JobSink
		}
		if state == rest.Paused || state == rest.Stopped {
			j.State = state
		}
		list = append(list, j)
	}
	return list
}

func (e *exporting) statementJob(vhost string, x *sql.Described) mirrors.InactiveJob {
	j := mirrors.InactiveJob{
		Vhost:     vhost,
		Kind:      apitypes.JobStreamQuery,
		Name:      x.Name,
		Statement: &x.Exported,
		Stage:     x.Stage,
		Inputs:    x.Inputs,
	}
	switch {
	case x.IsType:
		j.Kind = apitypes.JobType
	case x.Stage == 0:
		j.Kind = apitypes.JobDeclaration
	case x.IsTable:
		j.Kind = apitypes.JobTableQuery
	case x.IsInsert: // a stream may have several, and their ids differ between clusters
		j.Name = fmt.Sprintf("%s-insert-%08x", x.Name, crc32.ChecksumIEEE([]byte(x.Statement)))
	}
	owner := e.broker.Metadata.AccessSnapshot().User(x.Owner)
	j.ByAdministrator = !x.OwnerDeleted && owner != nil && slices.Contains(owner.Tags, access.AdministratorTag)
	return j
}

// settleJobs limits the source's jobs to those that can be stored here, and returns what is therefore not copied.
// If the source has not listed its jobs, the present copies stay.
func (d *sharedDocument) settleJobs(local []sharedDefinition, owned map[mirror.Key]bool) (skipped []mirror.Skipped) {
	const all = "SQL and connectors"
	isJob := func(x sharedDefinition) bool { return x.part == partJobs }
	if d.JobsProblem == nil || *d.JobsProblem != "" {
		d.entries = slices.DeleteFunc(d.entries, isJob)
		for _, x := range local {
			if isJob(x) && owned[x.key] {
				d.entries = append(d.entries, x)
			}
		}
		if d.JobsProblem == nil {
			return []mirror.Skipped{{Topic: all, Reason: "the source runs an earlier release, which cannot list them: upgrade it, or create them here after the switch"}}
		}
		return []mirror.Skipped{{Topic: all, Reason: "the source cannot list them: " + *d.JobsProblem}}
	}
	seen := map[mirror.Key]bool{}
	d.entries = slices.DeleteFunc(d.entries, func(x sharedDefinition) bool {
		if !isJob(x) {
			return false
		}
		if seen[x.key] { // an inactive job that the source also has as an active one
			return true
		}
		seen[x.key] = true
		if len(x.text) <= parameter.MaxValueLen {
			return false
		}
		skipped = append(skipped, mirror.Skipped{
			Topic:  x.describe(),
			Reason: fmt.Sprintf("its definition has more than %d bytes", parameter.MaxValueLen),
		})
		return true
	})
	return skipped
}
