package productioncheck

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
)

// productionCheck is one item of the checklist.
type productionCheck struct {
	name string
	// passed says what was seen if there is no finding.
	passed string
	// nodes are applied to each node's own settings.
	nodes []nodeRule
	// cluster, if not nil, judges the metadata, which every node has.
	cluster func(context.Context, *review) []apitypes.ReviewFinding
}

// productionChecks lists the checks in the order in which they are reported.
var productionChecks = []productionCheck{
	{"logins", "clients on other machines need a login", loginRules, reviewUsers},
	{"loopback", "clients on loopback need a login too", loopbackRules, nil},
	{"tls", "only loopback is served without TLS, and no certificate expires soon", tlsRules, nil},
	{"replicas", "any one node can be lost", nil, reviewReplicas},
	{"racks", "no shard depends on one rack for its majority", nil, reviewRacks},
	{"backup", "the backup is current, and its users and keys are encrypted", backupRules, reviewBucket},
	{"upgrade", "no upgrade is waiting to be finished", nil, reviewUpgrade},
	{"clocks", "the nodes' clocks agree", clockRules, reviewClockSources},
	{"memory", "messages are refused before memory runs out", memoryRules, nil},
	{"files", fmt.Sprintf("at least %d files may be open", minOpenFiles), fileRules, nil},
	{"queues", "every work queue has a dead-letter target and a delivery limit", nil, reviewQueues},
	{"topics", "every topic and stream has a retention limit or is compacted", nil, reviewTopics},
}

// review is what one production check has gathered.
type review struct {
	operator *Operator
	status   membership.Status
	// nodes has the nodes that have answered, by id. missing is a finding about the others, or is empty.
	nodes   []nodeSetup
	missing []apitypes.ReviewFinding
	// stale is set if the metadata's leader has not confirmed that this node's metadata is current.
	stale bool
}

// CheckProduction reviews all nodes and vhosts against the production checklist, except for the named checks. It
// needs the role Monitoring, which may describe every object. It waits for other nodes for a few seconds at most,
// and no check passes that lacks an answer. An unknown name is Invalid.
func (o *Operator) CheckProduction(ctx context.Context, skip []string) (apitypes.Review, error) {
	if err := o.RequireMonitoring(); err != nil {
		return apitypes.Review{}, err
	}
	var names []string
	for _, c := range productionChecks {
		names = append(names, c.name)
	}
	for _, name := range skip {
		if !slices.Contains(names, name) {
			return apitypes.Review{}, ops.Errorf(ops.Invalid, "there is no check %q to skip: %s", name, strings.Join(names, ", "))
		}
	}
	r := o.gatherReview(ctx)
	result := apitypes.Review{Status: apitypes.ReviewPassed}
	for i := range r.nodes {
		result.Nodes = append(result.Nodes, r.nodes[i].Node)
	}
	for _, c := range productionChecks {
		checked := apitypes.ReviewCheck{Name: c.name, Status: apitypes.ReviewSkipped}
		if !slices.Contains(skip, c.name) {
			checked = c.run(ctx, r)
			result.Status = worseStatus(result.Status, checked.Status)
		}
		result.Checks = append(result.Checks, checked)
	}
	return result, nil
}

func (o *Operator) gatherReview(ctx context.Context) *review {
	r := &review{operator: o}
	var barrier sync.WaitGroup
	barrier.Go(func() {
		ctx, cancel := o.broker.WithTimeout(ctx, ops.RefreshTimeout)
		defer cancel()
		r.stale = ops.PassBarriers(ctx, o.broker, []record.ShardID{record.MetadataShard})[0] != nil
	})
	r.nodes = gatherSetups(ctx, o.node)
	barrier.Wait()
	r.status = o.node.Members().Status()
	r.missing = r.missingNodes()
	return r
}

func (c productionCheck) run(ctx context.Context, r *review) apitypes.ReviewCheck {
	result := apitypes.ReviewCheck{Name: c.name, Status: apitypes.ReviewPassed}
	for _, rule := range c.nodes {
		result.Findings = append(result.Findings, rule.apply(r)...)
	}
	if c.cluster != nil {
		result.Findings = append(result.Findings, c.cluster(ctx, r)...)
	}
	if len(c.nodes) > 0 {
		result.Findings = append(result.Findings, r.missing...)
	}
	if r.stale { // even the list of nodes may be outdated
		result.Findings = append(result.Findings, unknownFinding("this node cannot confirm that its definitions are current",
			"run the check again when 'polylog cluster status' shows a leader for every shard")...)
	}
	for _, f := range result.Findings {
		result.Status = worseStatus(result.Status, f.Status)
	}
	if result.Status == apitypes.ReviewPassed {
		result.Message = c.passed
	}
	return result
}

func worseStatus(a, b string) string {
	if a == apitypes.ReviewFailed || b == apitypes.ReviewPassed {
		return a
	}
	return b
}

func failedFinding(problem, advice string) []apitypes.ReviewFinding {
	return []apitypes.ReviewFinding{{Status: apitypes.ReviewFailed, Problem: problem, Advice: advice}}
}

func unknownFinding(problem, advice string) []apitypes.ReviewFinding {
	return []apitypes.ReviewFinding{{Status: apitypes.ReviewUnknown, Problem: problem, Advice: advice}}
}

// maxExamples is the number of nodes, racks or objects that the text of a finding names.
const maxExamples = 5

// examples returns "a, b, c" or "a, b, c, d, e and 7 more", given the first texts of a list and its length.
func examples(texts []string, total int) string {
	text := strings.Join(texts[:min(len(texts), maxExamples)], ", ")
	if total > maxExamples {
		text += fmt.Sprintf(" and %d more", total-maxExamples)
	}
	return text
}

// nameNodes returns "node 1" or "nodes 1, 2".
func nameNodes(ids []uint64) string {
	if len(ids) == 1 {
		return fmt.Sprint("node ", ids[0])
	}
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = fmt.Sprint(id)
	}
	return "nodes " + examples(texts, len(ids))
}
