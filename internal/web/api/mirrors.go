package api

import (
	"context"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/definitions"
	"github.com/polylog-mq/polylog/internal/ops/mirrors"
)

func mirrorRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/mirrors", "List the mirrors with their status", listMirrors).needsOnly(monitorPermission),
		withResult("GET /v1/mirrors/{name}", "Show the status of a mirror", getMirror).needsOnly(monitorPermission),
		withBodyAndResult("PUT /v1/mirrors/{name}", "Check a source, and create a mirror of it", createMirror),
		mirrorAction("pause", "Pause a mirror", (*mirrors.Operator).PauseMirror),
		mirrorAction("resume", "Resume a mirror and its stopped topics", (*mirrors.Operator).ResumeMirror),
		mirrorAction("promote", "Open a mirror's topics once their source is quiet and all is copied", (*mirrors.Operator).PromoteMirror),
		mirrorAction("failover", "Open a mirror's topics now, without their source", (*mirrors.Operator).FailOverMirror),
		withBodyAndResult("POST /v1/mirrors/{name}/start-jobs", "Start the SQL and connectors that a mirror has copied, after its switch", startMirrorJobs),
		mirrorAction("diverged", "Copy what the source has beyond the switch into NAME.diverged", (*mirrors.Operator).SaveDiverged),
		mirrorAction("delete", "Delete a mirror", (*mirrors.Operator).DeleteMirror),
	}
}

func listMirrors(c *call) ([]*apitypes.Mirror, error) { return mirrors.For(c.ops).Mirrors(c.Context()) }

func getMirror(c *call) (*apitypes.Mirror, error) {
	return mirrors.For(c.ops).Mirror(c.Context(), c.name())
}

func createMirror(c *call, m apitypes.NewMirror) (*apitypes.MirrorPlan, error) {
	c.concernsMirror(nil, m.DryRun)
	return mirrors.For(c.ops).CreateMirror(c.Context(), c.name(), &m)
}

func startMirrorJobs(c *call, asked apitypes.MirrorJobsStart) (*apitypes.MirrorJobsResult, error) {
	c.concernsMirror(nil, asked.DryRun)
	return definitions.StartJobs(c.Context(), c.ops, c.name(), &asked)
}

func mirrorAction(
	verb, summary string,
	act func(*mirrors.Operator, context.Context, string, *apitypes.MirrorAction) (*apitypes.MirrorChange, error),
) endpoint {
	return withBodyAndResult("POST /v1/mirrors/{name}/"+verb,
		summary, func(c *call, asked apitypes.MirrorAction) (*apitypes.MirrorChange, error) {
			c.concernsMirror(asked.Topics, asked.DryRun)
			return act(mirrors.For(c.ops), c.Context(), c.name(), &asked)
		})
}

// concernsMirror lets the audit log tell a dry run, and a switch of some topics, from one of all.
func (c *call) concernsMirror(topics []string, dryRun bool) {
	target := "mirror " + c.name()
	if dryRun {
		target = "dry run on " + target
	}
	if len(topics) > 0 {
		c.concerns("%s, topics %q", target, topics)
	} else {
		c.concerns("%s", target)
	}
}
