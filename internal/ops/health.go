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
	// Name, if not "", limits the checks of lag and dead letters to one group or queue.
	Name string
	// MaxLag is how long a record may remain unread by a group before the lag check warns, and
	// how long a query may be stuck.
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
	// silent finds the silent shards, once for all checks.
	silent func() Silent
}

// checks lists all health checks, in the order in which they are reported.
var checks = []struct {
	name string
	run  func(context.Context, *checkup) (status, message string)
}{
	{"ready", func(_ context.Context, c *checkup) (string, string) {
		return ok, fmt.Sprintf("%s, up for %s", c.node.Version(), time.Since(c.node.Started()).Round(time.Second))
	}},
	{"disk", func(_ context.Context, c *checkup) (string, string) { return checkDisk(c.node.Broker().Health()) }},
	{"memory", func(_ context.Context, c *checkup) (string, string) {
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
	}},
	{"cluster", func(_ context.Context, c *checkup) (string, string) { return checkCluster(c.node.Members().Status()) }},
	{"placement", func(_ context.Context, c *checkup) (string, string) {
		return checkPlacement(new(c.node.Members().Status()))
	}},
	{"clock", checkClock},
	{"tier", func(_ context.Context, c *checkup) (string, string) { return checkTier(new(DescribeTier(c.node))) }},
	{"backup", func(_ context.Context, c *checkup) (string, string) { return checkBackup(new(DescribeBackup(c.node))) }},
	{"certificates", func(_ context.Context, c *checkup) (string, string) {
		return checkCertificates(c.node.Listening(), time.Now(), c.CertificateDays)
	}},
	{"schemas", func(_ context.Context, c *checkup) (string, string) {
		return checkSchemas(c.node.Broker().Registry.Usage())
	}},
	{"queries", checkQueries},
	{"mirrors", checkMirrors},
	{"connectors", checkConnectors},
	{"federation", checkFederation},
	{"permissions", checkPermissions},
	{"lag", checkLag},
	{"dead-letters", checkDeadLetters},
}

const (
	ok       = apitypes.StatusOK
	warning  = apitypes.StatusWarning
	critical = apitypes.StatusCritical
)

// Health runs the requested checks. It returns an error only if a requested check does not
// exist. While the node is not serving, every check is critical, and the first check reports
// what a starting node is waiting for.
func (m *Meter) Health(ctx context.Context, s Node, asked Checkup) (apitypes.Health, error) {
	var names []string
	for _, c := range checks {
		names = append(names, c.name)
	}
	for _, name := range asked.Checks {
		if !slices.Contains(names, name) {
			return apitypes.Health{}, fmt.Errorf("there is no check %q: %s", name, strings.Join(names, ", "))
		}
	}
	report, state := apitypes.Health{Healthy: true}, s.State()
	silent := sync.OnceValue(func() Silent { return FindSilent(ctx, s.Broker()) })
	for _, c := range checks {
		named := slices.Contains(asked.Checks, c.name)
		if !named && len(asked.Checks) > 0 {
			continue
		}
		result := apitypes.Check{Name: c.name, Status: critical, Message: "the server is " + state.String()}
		if state == Serving {
			result.Status, result.Message = c.run(ctx, &checkup{asked, m, s, silent})
		} else if state == Starting && s.Broker() == nil && len(report.Checks) == 0 {
			result.Message += ": " + s.WaitsFor()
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

func checkLag(ctx context.Context, c *checkup) (status, message string) {
	if err := c.silent().Err(); err != nil {
		return warning, "the lag is unknown: " + err.Error()
	}
	groups, err := c.meter.Groups(ctx, c.node.Broker(), nil)
	if err != nil {
		return warning, err.Error()
	}
	if c.Name != "" {
		if groups = slices.DeleteFunc(groups, func(g Group) bool { return g.Name != c.Name }); len(groups) == 0 {
			return warning, fmt.Sprintf("there is no group %q", c.Name)
		}
	}
	var found []finding
	for i := range groups {
		if g := &groups[i]; g.Lag > 0 && g.Behind >= c.MaxLag {
			found = append(found, finding{int64(g.Behind), fmt.Sprintf("%q is %s behind (lag %d)", g.GroupID, g.Behind.Round(time.Second), g.Lag)})
		}
	}
	return summarize(found, fmt.Sprintf("no group is %s behind", c.MaxLag))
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

func checkDeadLetters(ctx context.Context, c *checkup) (status, message string) {
	if err := c.silent().Err(); err != nil {
		return warning, "the number of dead letters is unknown: " + err.Error()
	}
	found, err := refusedLetters(ctx, c.node.Broker(), c.Name)
	if err != nil {
		return warning, "checking dead letters: " + err.Error()
	}
	shares, err := broker.AwaitValueContext(ctx, func(done func([]sharegroups.Offset, error)) { c.node.Broker().ShareGroups.SurveyShares(c.Name, done) })
	if err != nil {
		return warning, "checking share groups: " + err.Error()
	}
	found = append(found, missingTargets(c.node.Broker(), c.Name)...)
	parking := ParkingQueues(ctx, c.node.Broker())
	if c.Name != "" {
		if parking = slices.DeleteFunc(parking, func(q *queues.Queue) bool { return q.Name() != c.Name }); len(parking)+len(found)+len(shares) == 0 {
			return warning, fmt.Sprintf("there is no dead-letter queue %q, and no share group of that name", c.Name)
		}
	}
	if err := Recount(ctx, parking); err != nil {
		return warning, "counting dead letters: " + err.Error()
	}
	var total int64
	archived := map[string]int64{}
	for _, s := range shares {
		archived[s.Group] += s.Archived
	}
	for group, n := range archived {
		if total += n; n > c.MaxDeadLetters {
			found = append(found, finding{n, fmt.Sprintf("share group %q has %d", group, n)})
		}
	}
	for _, q := range parking {
		n, err := countDeadLetters(q)
		if err != nil {
			return warning, "counting dead letters: " + err.Error()
		}
		if total += n; n > c.MaxDeadLetters {
			found = append(found, finding{n, fmt.Sprintf("%q holds %d", q.Name(), n)})
		}
	}
	return summarize(found, fmt.Sprintf("%d waiting", total))
}

// finding is an object that is over a threshold.
type finding struct {
	weight int64
	text   string
}

// maxFindings is the maximum number of findings in a check's message.
const maxFindings = 3

// summarize returns a warning that lists the worst findings. Without findings it returns the
// status ok, with the parameter fine as the message.
func summarize(found []finding, fine string) (status, message string) {
	if len(found) == 0 {
		return ok, fine
	}
	slices.SortFunc(found, func(a, b finding) int { return cmp.Or(cmp.Compare(b.weight, a.weight), cmp.Compare(a.text, b.text)) })
	var texts []string
	for _, f := range found[:min(len(found), maxFindings)] {
		texts = append(texts, f.text)
	}
	if more := len(found) - maxFindings; more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more", more))
	}
	return warning, strings.Join(texts, ", ")
}
