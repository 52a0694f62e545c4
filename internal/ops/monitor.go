package ops

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// HealthCheckTime bounds how long health checks wait for shards. It is shorter than the command
// line's timeout for the response.
const HealthCheckTime = 8 * time.Second

// Monitor holds a node's history of health, and its latest judgement of everything. Package healthcollector feeds it. The zero
// value is empty. It is safe for concurrent use.
type Monitor struct {
	mu      sync.Mutex
	history health.History
	latest  *health.Judgement
}

// Judge is health.Judge with the node's history.
func (m *Monitor) Judge(o *health.Observations, rules []health.Rule, asked *health.Request, now time.Time) []health.Finding {
	m.mu.Lock()
	defer m.mu.Unlock()
	return health.Judge(o, &m.history, rules, asked, now)
}

// NeedsAge is health.History.NeedsAge.
func (m *Monitor) NeedsAge(r *health.Reader) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.history.NeedsAge(r)
}

// Publish makes a judgement of all checks and objects the latest.
func (m *Monitor) Publish(j *health.Judgement) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.latest = j
}

// Latest returns a judgement of all checks and objects, with default thresholds, that is about one health.Interval old
// at most. It is nil during the node's first interval, unless a request has caused one. It checks no permissions.
func (m *Monitor) Latest() *health.Judgement {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.latest
}

// VisibleFindings returns the findings and notes that the principal may see, the worst first. The role Monitoring sees
// those of all vhosts, as in the API.
func (o *Operator) VisibleFindings(j *health.Judgement) (visible []health.Finding) {
	monitors, administers := o.RequireMonitoring() == nil, o.RequireAdministrator() == nil
	for _, f := range j.Findings {
		// QueryHeldBack names another query, which has its own rights.
		if !monitors && (f.Code == health.QueryHeldBack || !o.mayDescribeObject(f.Object)) {
			continue
		}
		facts := len(f.Evidence)
		f.Evidence = slices.DeleteFunc(slices.Clone(f.Evidence), func(x health.Fact) bool {
			if x.Content && !administers && (f.Object.Vhost != o.Tenant || !o.MayReadContent(f.Object)) {
				return true
			}
			return !monitors && (x.Connection || x.Topic != "" && o.Authorize(access.Describe, access.Topic, x.Topic) != nil)
		})
		if len(f.Evidence) < facts {
			f.Message, f.Remedy = cmp.Or(f.Redacted, f.Message), cmp.Or(f.RedactedRemedy, f.Remedy)
		}
		visible = append(visible, f)
	}
	return visible
}

// MayReadContent reports whether the principal may see parts of an object's messages, such as routing keys.
func (o *Operator) MayReadContent(x health.Object) bool {
	return o.authorizeObject(access.Consume, x) == nil
}

func (o *Operator) mayDescribeObject(x health.Object) bool {
	return (x.Vhost == "" || x.Vhost == o.Tenant) && o.authorizeObject(access.Describe, x) == nil
}

// authorizeObject checks a permission on the object of a finding or a rule. Objects without rights of their own are for
// administrators, and the role Monitoring may describe them.
func (o *Operator) authorizeObject(a access.Action, x health.Object) error {
	switch {
	case x.Kind == health.Queue, x.Kind == health.Topic, x.Kind == health.Stream:
		return o.Authorize(a, access.Topic, x.Name)
	case x.Kind == health.Exchange:
		return o.Authorize(a, access.Exchange, x.Name)
	case x.Kind == health.Group && x.Stream != "":
		return cmp.Or(o.Authorize(a, access.Topic, x.Stream), o.AuthorizeGroup(a, GroupRef{Name: x.Name, Stream: x.Stream}))
	case x.Kind == health.Group && a == access.Alter:
		return o.Authorize(access.AlterConfigs, access.Group, x.Name)
	case x.Kind == health.Group:
		return o.Authorize(a, access.Group, x.Name)
	case x.Kind == health.Query && a == access.Describe && o.node.SQL().NewSession(o.Who, o.Tenant).SeesQuery(x.Name):
		return nil
	case a == access.Describe:
		return o.RequireMonitoring()
	}
	return o.RequireAdministrator()
}
