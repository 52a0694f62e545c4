package healthcollector

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/lib/fault/envfault"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/sql"
)

// Request says which checks to run, and with which thresholds.
type Request struct {
	health.Request
	// Name, if not "", limits the checks lag, losses, queues, dead-letters and flows to the objects with that name.
	Name string
	// CertificateDays is the number of days for which certificates must remain valid.
	CertificateDays int
}

// Everything returns a request for all checks and objects, with the limits of the rules.
func Everything() *Request { return &Request{CertificateDays: apitypes.DefaultCertificateDays} }

// A collector adds the observations of one check to a round, and returns the check's message for the case that it
// passes. It may block until ctx ends. An error, which is a sentence, makes the check unknown.
type collector func(ctx context.Context, c *round) (summary string, err error)

// collectors has an entry for each of health.Checks. Everything that works in the background reports to one of them;
// TestBackgroundWorkReportsToHealth fails for a kind that does not.
var collectors = map[string]collector{
	"ready":        observeReady,
	"disk":         observeDisk,
	"memory":       observeMemory,
	"cluster":      observeCluster,
	"nodes":        observeNodes,
	"placement":    observePlacement,
	"records":      observeRecords,
	"clock":        observeClock,
	"tier":         observeTier,
	"backup":       observeBackup,
	"certificates": observeCertificates,
	"log":          observeLog,
	"schemas":      observeSchemas,
	"queries":      observeQueries,
	"mirrors":      observeMirrors,
	"connectors":   observeConnectors,
	"shovels":      observeShovels,
	"federation":   observeFederation,
	"redrives":     observeRedrives,
	"permissions":  observePermissions,
	"queues":       observeQueues,
	"lag":          observeLag,
	"losses":       observeLosses,
	"dead-letters": observeDeadLetters,
	"flows":        observeFlows,
}

// round is one collection of observations.
type round struct {
	*Request
	health.Observations
	node   ops.Node
	broker *broker.Broker
	// self is this node.
	self health.Object
	// counted has the dead letters of the previous periodic round, and counts receives this round's.
	counted, counts letterCounts

	// These functions ask the shards once for all checks, which must not change the results.
	silent  func() ops.Silent
	groups  func() ([]ops.Group, error)
	links   func() ([]ops.LinkStatus, error)
	queries func() []sql.TenantQuery
	queues  func() (*queueSurvey, error)
	targets func() ([]target, error)
	sources func() map[*queues.Queue][]*queues.Queue // of dead letters, by their target

	transactions func() map[int64]string
}

func newRound(ctx context.Context, n ops.Node, asked *Request) *round {
	c := &round{Request: asked, node: n, broker: n.Broker(), self: health.NodeObject(n.Broker().NodeID()), counts: letterCounts{}}
	c.silent = sync.OnceValue(func() ops.Silent { return ops.FindSilent(ctx, c.broker) })
	c.groups = sync.OnceValues(func() ([]ops.Group, error) { return c.measureGroups(ctx) })
	c.queries = sync.OnceValue(func() []sql.TenantQuery { return n.SQL().PersistentQueries(ctx) })
	c.queues = sync.OnceValues(func() (*queueSurvey, error) { return c.surveyQueues(ctx) })
	c.targets = sync.OnceValues(func() ([]target, error) { return c.surveyTargets(ctx) })
	c.sources = sync.OnceValue(func() map[*queues.Queue][]*queues.Queue { return ops.DeadLetterQueues(ctx, c.broker) })
	c.transactions = sync.OnceValue(func() map[int64]string { return c.nameTransactions(ctx) })
	c.links = sync.OnceValues(func() ([]ops.LinkStatus, error) {
		ctx, cancel := c.broker.WithTimeout(ctx, ops.RefreshTimeout)
		defer cancel()
		return ops.AllLinks(ctx, n)
	})
	return c
}

// Run observes afresh, and judges the requested checks. It returns an error only if one of them does not exist. While
// the node is not serving, every check is critical.
func Run(ctx context.Context, n ops.Node, asked *Request) (*health.Judgement, error) {
	for _, name := range asked.Checks {
		if collectors[name] == nil {
			return nil, fmt.Errorf("there is no check %q: %s", name, strings.Join(health.CheckNames(), ", "))
		}
	}
	if state := n.State(); state != ops.Serving {
		return notServing(n, state, asked), nil
	}
	return newRound(ctx, n, asked).run(ctx), nil
}

// Watch judges everything every health.Interval, until ctx ends.
func Watch(ctx context.Context, n ops.Node) {
	ticker := time.NewTicker(health.Interval)
	defer ticker.Stop()
	var counted letterCounts
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if n.State() == ops.Serving {
			limited, cancel := context.WithTimeout(ctx, ops.HealthCheckTime)
			c := newRound(limited, n, Everything())
			c.counted = counted
			c.run(limited)
			cancel()
			counted = c.counts
		}
	}
}

func (c *round) run(ctx context.Context) *health.Judgement {
	j := &health.Judgement{At: c.node.Meter().Now(), Request: c.Request.Request, Summaries: map[string]string{}}
	for _, check := range health.Checks {
		if !c.Wants(check.Name) {
			continue
		}
		summary, err := collectors[check.Name](ctx, c)
		j.Summaries[check.Name] = summary
		if _, missing := errors.AsType[notFound](err); missing {
			c.add(health.NotFound, checkObject(check.Name), "%v", err)
		} else if err != nil {
			c.add(health.Unknown, checkObject(check.Name), "%v", err)
		}
	}
	// A client that has left has cut the round short, which says nothing about the node.
	c.Complete = len(c.Checks) == 0 && c.Name == "" && !errors.Is(ctx.Err(), context.Canceled)
	j.Findings = c.node.Monitor().Judge(&c.Observations, ops.HealthRules(c.broker), &j.Request, j.At)
	c.nameHolders(ctx, j.Findings)
	if envfault.On(envfault.HealthStaysOK) {
		j.Findings = nil
	}
	if c.Complete && c.MaxLag == nil && c.MaxDeadLetters == 0 && c.CertificateDays == apitypes.DefaultCertificateDays {
		c.node.Monitor().Publish(j)
	}
	return j
}

// notServing reports in the first check what a starting node is waiting for.
func notServing(n ops.Node, state ops.State, asked *Request) *health.Judgement {
	var c round
	for _, check := range health.Checks {
		if !asked.Wants(check.Name) {
			continue
		}
		x := c.add(health.NotReady, checkObject(check.Name), "the server is %s", state)
		if why := n.WaitsFor(); state == ops.Starting && why != "" && len(c.Conditions) == 1 {
			x.Message += ": " + why
		}
	}
	now := time.Now()
	return &health.Judgement{
		At:       now,
		Request:  asked.Request,
		Findings: health.Judge(&c.Observations, new(health.History), nil, &asked.Request, now),
	}
}

// notFound is a collector's error if no object has the request's name.
type notFound struct{ error }

func notFoundf(format string, args ...any) error { return notFound{fmt.Errorf(format, args...)} }

func checkObject(name string) health.Object { return health.Object{Kind: health.Check, Name: name} }

func condition(code health.Code, o health.Object, format string, args ...any) health.Condition {
	return health.Condition{Code: code, Object: o, Message: fmt.Sprintf(format, args...)}
}

// add adds a condition. The result is valid until the next call.
func (c *round) add(code health.Code, o health.Object, format string, args ...any) *health.Condition {
	c.Conditions = append(c.Conditions, condition(code, o, format, args...))
	return &c.Conditions[len(c.Conditions)-1]
}

// addLoss adds a counter with the value n. The result is valid until the next call.
func (c *round) addLoss(code health.Code, o health.Object, n int64, format string, args ...any) *health.Loss {
	l := health.Loss{Condition: condition(code, o, format, args...)}
	l.Amount = n
	c.Losses = append(c.Losses, l)
	return &c.Losses[len(c.Losses)-1]
}

// selects reports whether the request includes the objects with a name.
func (c *round) selects(name string) bool { return c.Name == "" || c.Name == name }
