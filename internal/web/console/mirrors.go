package console

import (
	"cmp"
	"context"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/definitions"
	"github.com/polylog-mq/polylog/internal/ops/mirrors"
)

func mirrorsView(q *request) (*view, error) {
	all, err := mirrors.For(q.ops).Mirrors(q.Context())
	return &view{page: "mirrors", Title: "Mirrors", Data: all}, err
}

type mirrorPage struct {
	*apitypes.Mirror
	List table[*apitypes.MirrorTopic]
}

func mirrorView(q *request) (*view, error) {
	m, err := mirrors.For(q.ops).Mirror(q.Context(), q.FormValue("name"))
	if err != nil {
		return nil, err
	}
	rows := make([]*apitypes.MirrorTopic, len(m.Topics))
	for i := range m.Topics {
		rows[i] = &m.Topics[i]
	}
	list := arrange(q, rows, columns[*apitypes.MirrorTopic]{
		"topic": func(a, b *apitypes.MirrorTopic) int { return compareNames(a.Name, b.Name) },
		"state": func(a, b *apitypes.MirrorTopic) int { return cmp.Compare(a.State, b.State) },
		"lag":   func(a, b *apitypes.MirrorTopic) int { return cmp.Compare(a.LagRecords, b.LagRecords) },
	}, "topic", func(t *apitypes.MirrorTopic) string { return t.Name + " " + t.State })
	return &view{page: "mirror", Title: m.Name, Data: &mirrorPage{m, list}}, nil
}

func newMirror(q *request) (*view, error) {
	field := func(name string) string { return strings.TrimSpace(q.PostFormValue(name)) }
	m := &apitypes.NewMirror{
		From:      strings.Fields(strings.ReplaceAll(field("from"), ",", " ")),
		Mechanism: field("mechanism"), User: field("user"), Password: q.PostFormValue("password"), DryRun: field("check") != "",
		MirrorSettings: apitypes.MirrorSettings{
			Topics:     field("topics"),
			Groups:     field("groups"),
			FillGroups: field("fill-groups") != "",
			ACLs:       field("acl-users") != "",
			ACLUsers:   field("acl-users"),
		},
	}
	if field("tls")+field("ca") != "" {
		m.TLS = &apitypes.MirrorTLS{CA: field("ca")}
	}
	if field("registry") != "" {
		m.Registry = &apitypes.MirrorRegistry{
			URL:      field("registry"),
			User:     field("registry-user"),
			Password: q.PostFormValue("registry-password"),
		}
	}
	name := field("name")
	plan, err := mirrors.For(q.ops).CreateMirror(q.Context(), name, m)
	if err != nil {
		return nil, err
	}
	what := count(int64(len(plan.Topics)), "topic") + " and the offsets of " + count(int64(plan.Groups), "group")
	if m.DryRun {
		return q.done("mirrors", nil, "Nothing was changed. The mirror %s would copy %s, and skip %s.",
			name, what, count(int64(len(plan.Skipped)), "topic"))
	}
	return q.done("mirror", []string{"name", name}, "The mirror %s was created. It copies %s.", name, what)
}

func startMirrorJobs(q *request) (*view, error) {
	name, outcome := q.FormValue("name"), apitypes.JobStarted
	asked := &apitypes.MirrorJobsStart{
		Jobs: strings.Fields(q.PostFormValue("jobs")), Streams: q.PostFormValue("streams"),
		AcceptRemovedInput: q.PostFormValue("accept-removed-input") != "", Discard: q.PostFormValue("discard") != "",
	}
	result, err := definitions.StartJobs(q.Context(), q.ops, name, asked)
	if err != nil {
		return nil, err
	}
	if asked.Discard {
		outcome = apitypes.JobDiscarded
	}
	done := count(int64(result.Count(outcome)), "job")
	for _, j := range result.Jobs {
		if j.Outcome == apitypes.JobFailed {
			return nil, ops.Errorf(ops.Conflict, "%s %s, and %d failed, such as the %s '%s': %s",
				done, outcome, result.Count(apitypes.JobFailed), j.Kind, j.Name, j.Remark)
		}
	}
	return q.done("mirror", []string{"name", name}, "The mirror has %s %s.", outcome, done)
}

// mirrorAction returns the handler of an action on a mirror. The outcome has a %s for the number of topics.
func mirrorAction(
	act func(*mirrors.Operator, context.Context, string, *apitypes.MirrorAction) (*apitypes.MirrorChange, error),
	page, outcome string,
) func(*request) (*view, error) {
	return func(q *request) (*view, error) {
		name, set := q.FormValue("name"), func(field string) bool { return q.PostFormValue(field) != "" }
		asked := &apitypes.MirrorAction{
			Topics:         strings.Fields(q.PostFormValue("topics")),
			AcceptGaps:     set("accept-gaps"),
			Cancel:         set("cancel"),
			DeleteTopics:   set("delete-topics"),
			AcceptRollback: set("accept-rollback"),
		}
		change, err := act(mirrors.For(q.ops), q.Context(), name, asked)
		if err != nil {
			return nil, err
		}
		topics := count(int64(len(change.Topics)), "topic")
		if asked.Cancel {
			return q.done(page, []string{"name", name}, "The promotion of %s was cancelled.", topics)
		}
		if len(change.Warnings) > 0 {
			return q.done(page, []string{"name", name}, outcome+" It has %s, such as: %s.",
				topics, count(int64(len(change.Warnings)), "warning"), change.Warnings[0])
		}
		if len(change.Unverified) > 0 {
			return q.done(page, []string{"name", name}, outcome+" If the source was restored, %s may also differ below the switch.",
				topics, count(int64(len(change.Unverified)), "topic"))
		}
		return q.done(page, []string{"name", name}, outcome, topics)
	}
}

var (
	pauseMirror    = mirrorAction((*mirrors.Operator).PauseMirror, "mirror", "The mirror was paused, with %s.")
	resumeMirror   = mirrorAction((*mirrors.Operator).ResumeMirror, "mirror", "The mirror was resumed, and retries %s.")
	promoteMirror  = mirrorAction((*mirrors.Operator).PromoteMirror, "mirror", "The promotion of %s has started.")
	failOverMirror = mirrorAction((*mirrors.Operator).FailOverMirror, "mirror", "The failover has opened %s.")
	saveDiverged   = mirrorAction((*mirrors.Operator).SaveDiverged, "mirror", "The diverged records of %s are being saved.")
	deleteMirror   = mirrorAction((*mirrors.Operator).DeleteMirror, "mirrors", "The mirror was deleted, with %s.")
)
