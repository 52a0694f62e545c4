package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sharegroups"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/lib/fault/envfault"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/store"
)

// Checkup says which health checks to run, and with which thresholds.
type Checkup struct {
	// Checks names the checks to run; empty means all.
	Checks []string
	// Name, if not "", limits the checks lag, losses, queues and dead-letters to one group or queue.
	Name string
	// MaxLag is how long a record may remain unread by a group before the lag check warns, how long a query
	// may be stuck, and how long a delayed message may wait for a queue's first consumer.
	MaxLag time.Duration
	// MaxDeadLetters is how many dead letters a queue or a share group may hold.
	MaxDeadLetters int64
	// CertificateDays is the number of days for which certificates must remain valid to pass
	// the check.
	CertificateDays int
}

// DefaultCheckup returns a Checkup of all checks with their default thresholds.
func DefaultCheckup() Checkup {
	return Checkup{MaxLag: apitypes.DefaultMaxLag, CertificateDays: apitypes.DefaultCertificateDays}
}

// CheckupTime bounds how long health checks wait for shards. It is shorter than the command
// line's timeout for the response.
const CheckupTime = 8 * time.Second

// checkup is the state of a running Checkup.
type checkup struct {
	Checkup
	meter *Meter
	node  Node
	// These functions ask other nodes once for all checks, which must not change the results.
	silent func() Silent
	groups func() ([]Group, error)
	links  func() ([]LinkStatus, error)
}

func newCheckup(ctx context.Context, asked Checkup, m *Meter, n Node) *checkup {
	c := &checkup{Checkup: asked, meter: m, node: n}
	c.silent = sync.OnceValue(func() Silent { return FindSilent(ctx, n.Broker()) })
	c.groups = sync.OnceValues(func() ([]Group, error) { return c.measureGroups(ctx) })
	c.links = sync.OnceValues(func() ([]LinkStatus, error) {
		ctx, cancel := context.WithTimeout(ctx, RefreshTimeout)
		defer cancel()
		return askLinks(ctx, n, allVhosts)
	})
	return c
}

// checks lists all health checks, in the order in which they are reported.
var checks = []struct {
	name string
	reporter
}{
	{"ready", resourceFunc(func(_ context.Context, c *checkup) (string, string) {
		return ok, fmt.Sprintf("%s, up for %s", c.node.Version(), time.Since(c.node.Started()).Round(time.Second))
	})},
	{"disk", reportFunc(reportDisk)},
	{"memory", resourceFunc(func(_ context.Context, c *checkup) (string, string) {
		status, message := checkMemoryAndBudget(c.node)
		used, limit := c.node.Broker().Items.ItemMemory()
		_, _, largest := c.node.Broker().Items.LocalSets()
		if full := itemWarnings(used, limit, largest); full != "" {
			message += full
			if status == ok {
				status = warning
			}
		}
		return status, message
	})},
	{"cluster", reportFunc(reportCluster)},
	{"placement", reportFunc(func(_ context.Context, c *checkup) report {
		return checkPlacement(new(c.node.Members().Status()))
	})},
	{"records", reportFunc(checkRecords)},
	{"clock", resourceFunc(checkClock)},
	{"tier", reportFunc(reportTier)},
	{"backup", reportFunc(reportBackup)},
	{"certificates", resourceFunc(func(_ context.Context, c *checkup) (string, string) {
		return checkCertificates(c.node.Listening(), time.Now(), c.CertificateDays)
	})},
	{"schemas", resourceFunc(func(_ context.Context, c *checkup) (string, string) {
		return checkSchemas(c.node.Broker().Registry.Usage())
	})},
	{"queries", reportFunc(checkQueries)},
	{"mirrors", reportFunc(checkMirrors)},
	{"connectors", reportFunc(checkConnectors)},
	{"shovels", reportFunc(checkShovels)},
	{"federation", reportFunc(checkFederation)},
	{"redrives", reportFunc(checkRedrives)},
	{"permissions", reportFunc(checkPermissions)},
	{"queues", reportFunc(checkQueues)},
	{"lag", reportFunc(checkLag)},
	{"losses", reportFunc(checkLosses)},
	{"dead-letters", reportFunc(checkDeadLetters)},
}

func checkNames() (names []string) {
	for _, c := range checks {
		names = append(names, c.name)
	}
	return names
}

// Health runs the requested checks. It returns an error only if a requested check does not
// exist. While the node is not serving, every check is critical, and the first check reports
// what a starting node is waiting for.
func (m *Meter) Health(ctx context.Context, s Node, asked Checkup) (apitypes.Health, error) {
	names := checkNames()
	for _, name := range asked.Checks {
		if !slices.Contains(names, name) {
			return apitypes.Health{}, fmt.Errorf("there is no check %q: %s", name, strings.Join(names, ", "))
		}
	}
	report, state := apitypes.Health{Healthy: true}, s.State()
	running := newCheckup(ctx, asked, m, s)
	for _, c := range checks {
		named := slices.Contains(asked.Checks, c.name)
		if !named && len(asked.Checks) > 0 {
			continue
		}
		result := apitypes.Check{Name: c.name, Status: critical, Message: "the server is " + state.String()}
		if state == Serving {
			r := c.report(ctx, running)
			result.Status, result.Message, result.Harm, result.Findings = r.status, r.message, r.harm, r.findings
		} else if why := s.WaitsFor(); state == Starting && why != "" && len(report.Checks) == 0 {
			result.Message += ": " + why
		}
		if envfault.On(envfault.HealthStaysOK) {
			result.Status = ok
		}
		if result.Status == critical || named && result.Status != ok {
			report.Healthy = false
		}
		report.Checks = append(report.Checks, result)
	}
	return report, nil
}

func reportDisk(_ context.Context, c *checkup) (r report) {
	h := c.node.Broker().Health()
	if r.status, r.message = checkDisk(h); h.Unreadable {
		r.harm = loss
	} else if r.status == critical {
		r.harm = stoppedFlow
	}
	return r
}

func checkDisk(h shard.Health) (status, message string) {
	free := size(h.Free) + " free of " + size(h.Total)
	switch {
	case h.State == store.Dead:
		return critical, fmt.Sprintf("the storage has failed: %v", h.Err)
	case h.Forwards:
		return critical, free + ": the disk is full, so only the other nodes store new messages; enlarge it, or delete data"
	case h.State == store.DiskFull && h.ResumeAt > h.Free:
		return critical, free + ": messages are refused until " + size(h.ResumeAt) + " are free"
	case h.State == store.DiskFull:
		return critical, free + ": messages are refused"
	case h.FollowersFull:
		return critical, free + ", but messages are refused because the disks of other nodes are full; see 'polylog cluster status'"
	case h.Unreadable:
		return critical, fmt.Sprintf("data in %s is damaged and cannot be read (damaged files: %d); see docs/operate/damage.md", h.FirstDamaged, h.Damaged)
	case h.Damaged > 0:
		return warning, fmt.Sprintf("%s is damaged and is being repaired (damaged files: %d); check the disk", h.FirstDamaged, h.Damaged)
	case h.State == store.DiskWarn:
		return warning, free + ": messages will be refused below " + size(h.FullBelow)
	case h.Total == 0:
		return ok, "the file system does not report its size"
	}
	return ok, free
}

func checkMemory(h shard.Health) (status, message string) {
	message = size(h.Memory.Used) + " used"
	if h.Memory.Limit > 0 {
		message += " of " + size(h.Memory.Limit)
	}
	if h.Memory.Low {
		return critical, message + ": messages are refused"
	}
	return ok, message
}

func size(bytes uint64) string {
	if bytes < 1<<30 {
		return fmt.Sprintf("%d MiB", bytes>>20)
	}
	return fmt.Sprintf("%.1f GiB", float64(bytes)/(1<<30))
}

// reportCluster finds no harm in a cluster that is critical only because it cannot lose another node.
func reportCluster(_ context.Context, c *checkup) (r report) {
	s := c.node.Members().Status()
	if r.status, r.message = checkCluster(s); s.Unavailable() {
		r.harm = stoppedFlow
	}
	return r
}

func checkCluster(s membership.Status) (status, message string) {
	health, why := s.Health()
	if s.Unavailable() {
		return critical, "the cluster is unavailable: " + why
	}
	if mistake := cmp.Or(s.Warning(), s.MissingNode()); mistake != "" && health != membership.HealthDegraded {
		return warning, mistake
	}
	switch health {
	case membership.HealthAlone:
		return ok, "a single node"
	case membership.HealthOK:
		return ok, fmt.Sprintf("%d nodes; tolerates the loss of one", s.DataNodes())
	case membership.HealthCopying:
		return warning, why
	default:
		return critical, why
	}
}

func checkCertificates(listeners []Listener, now time.Time, days int) (status, message string) {
	listeners = slices.DeleteFunc(slices.Clone(listeners), func(l Listener) bool { return l.Expires.IsZero() })
	if len(listeners) == 0 {
		return ok, "no listener uses TLS"
	}
	first := slices.MinFunc(listeners, func(a, b Listener) int { return a.Expires.Compare(b.Expires) })
	whose, day := "the certificate of "+first.Protocol+" at "+first.Address, first.Expires.UTC().Format(time.DateOnly)
	switch {
	case first.Expires.Before(now):
		return critical, whose + " expired on " + day
	case first.Expires.Before(now.AddDate(0, 0, days)):
		return warning, whose + " expires on " + day
	}
	return ok, "all are valid until " + day
}

// itemWarnings returns a clause for each limit of items that is 90 % reached. Sizes are in bytes; a limit of 0 is none.
func itemWarnings(used, limit, largestSet int64) (clauses string) {
	if limit > 0 && used >= limit-limit/10 {
		clauses += fmt.Sprintf("; Redis strings, sorted sets and DynamoDB items take %s of their %s", size(uint64(used)), size(uint64(limit)))
	}
	if largestSet >= item.MaxSetBytes-item.MaxSetBytes/10 {
		clauses += fmt.Sprintf("; a sorted set takes %s of its %s (see 'polylog sorted-set list')", size(uint64(largestSet)), size(item.MaxSetBytes))
	}
	return clauses
}

func checkDeadLetters(ctx context.Context, c *checkup) report {
	if err := c.silent().Err(); err != nil {
		return reportWarning("the number of dead letters is unknown: %v", err)
	}
	found, err := refusedLetters(ctx, c.node.Broker(), c.Name)
	if err != nil {
		return reportWarning("checking dead letters: %v", err)
	}
	shares, err := broker.AwaitValueContext(ctx, func(done func([]sharegroups.Offset, error)) { c.node.Broker().ShareGroups.SurveyShares(c.Name, done) })
	if err != nil {
		return reportWarning("checking share groups: %v", err)
	}
	found = append(found, missingTargets(c.node.Broker(), c.Name)...)
	places := slices.DeleteFunc(waitingPlaces(ctx, c.node.Broker()), func(p waitingPlace) bool { return c.Name != "" && p.queue.Name() != c.Name })
	var parking []*queues.Queue
	for _, p := range places {
		parking = append(parking, p.queue)
	}
	if err := Recount(ctx, parking); err != nil {
		return reportWarning("counting dead letters: %v", err)
	}
	var total int64
	archived := map[string]int64{}
	for _, s := range shares {
		archived[s.Group] += s.Archived
	}
	for group, n := range archived {
		if total += n; n > c.MaxDeadLetters {
			found = append(found, finding{lagging, n, fmt.Sprintf("share group %q has %d", group, n)})
		}
	}
	for _, p := range places {
		n, unread, err := p.count(ctx, c)
		if err != nil {
			return reportWarning("counting dead letters: %v", err)
		}
		if total += n; n > c.MaxDeadLetters {
			found = append(found, finding{lagging, n, fmt.Sprintf("%q holds %d", p.queue.Name(), n)})
		} else if n+unread > c.MaxDeadLetters {
			found = append(found, finding{lagging, n, fmt.Sprintf("%q may hold dead letters among %d messages that were not read; "+
				"clients write to it too, so give its sources a target of their own", p.queue.Name(), unread)})
		}
	}
	// A chained target without dead letters may be a work queue, whose own target the caller has meant.
	hasFinal := slices.ContainsFunc(places, func(p waitingPlace) bool { return !p.chained })
	if c.Name != "" && total == 0 && !hasFinal && len(found)+len(shares) == 0 {
		return reportWarning("there is no dead-letter queue %q, and no share group of that name", c.Name)
	}
	return reportFindings(found, fmt.Sprintf("%d waiting", total))
}
