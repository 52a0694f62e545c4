package api

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/duration"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/ops/healthcollector"
	"github.com/polylog-mq/polylog/internal/state/access"
)

func healthRoutes() []endpoint {
	return []endpoint{
		{
			pattern: "GET /v1/health", summary: "Run health checks", response: reflect.TypeFor[apitypes.Health](), permission: monitorPermission,
			query: []parameter{
				textParam("checks", "The checks to run, separated by commas."),
				textParam("name", "Check only the group or queue with this name."),
				textParam("max-lag", "How long a message may wait, such as 90s. It overrides the rules."),
				numberParam("max-messages", "The number of dead letters that is still healthy."),
				numberParam("days", "The days for which certificates must remain valid."),
			},
			unguarded: func(n ops.Node) http.Handler { return Health(n, http.StatusOK) },
		},
		withResult("GET /v1/health/rules", "List the expectations and mutes", listHealthRules).needs(listsVisible),
		withBodyAndResult("POST /v1/health/rules", "Set an expectation, or mute a finding", putHealthRule).needs(ruleRights),
		withBody("POST /v1/health/rules/remove", "Delete an expectation or a mute", deleteHealthRule).needs(ruleRights),
	}
}

const ruleRights = "configure on the queue, topic, stream, group or exchange; a pattern or another kind of object needs an administrator"

func listHealthRules(c *call) ([]apitypes.HealthRule, error) { return c.ops.HealthRules(), nil }

func putHealthRule(c *call, r apitypes.HealthRule) (apitypes.HealthRule, error) {
	c.concerns("%s", r)
	return c.ops.PutHealthRule(c.Context(), &r)
}

func deleteHealthRule(c *call, r apitypes.HealthRule) error {
	c.concerns("%s", r)
	return c.ops.DeleteHealthRule(c.Context(), &r)
}

// Health returns a handler, behind RequireMonitor, that runs the checks that a request names.
// The parameter failed is the HTTP status to use when a check fails: probes need an error
// status, while API clients need the report.
func Health(s ops.Node, failed int) http.Handler {
	return RequireMonitor(s, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked, err := readHealthRequest(r.URL.Query())
		if err != nil {
			fail(w, wrong("%v", err))
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), ops.HealthCheckTime)
		defer cancel()
		judged, err := healthcollector.Run(ctx, s, asked)
		if err != nil {
			fail(w, wrong("%v", err))
			return
		}
		report := judged.Report(mayRead(s, r))
		if err := limitToLogin(s, r, asked.Name, &report); err != nil {
			fail(w, err)
		} else if report.Healthy {
			writeJSON(w, http.StatusOK, report)
		} else {
			writeJSON(w, failed, report)
		}
	}))
}

// mayRead returns the test for evidence that is a part of a message. It checks the login only if there is some.
func mayRead(n ops.Node, r *http.Request) func(health.Object) bool {
	identify := sync.OnceValues(func() (access.Principal, error) { return n.Identify(r) })
	return func(o health.Object) bool {
		who, err := identify()
		if err != nil {
			return false
		}
		op, err := ops.NewOperator(n, who, o.Vhost)
		return err == nil && op.MayReadContent(o)
	}
}

// limitToLogin judges a local client that sends credentials by those, as the rest of the API does. Unless they
// allow monitoring, the report keeps its statuses but names no object, and a check of one object needs the
// right to describe it.
func limitToLogin(n ops.Node, r *http.Request, object string, report *apitypes.Health) error {
	if r.Header.Get("Authorization") == "" || certified(r) || n.State() == ops.Starting || n.Broker() == nil {
		return nil
	}
	who, err := n.Identify(r)
	if err == nil && ops.RoleOf(n.Broker(), who) >= ops.Monitoring {
		return nil
	}
	if object != "" {
		if err != nil {
			return ops.Errorf(ops.Unauthenticated, "%w", err)
		}
		op, err := ops.NewOperator(n, who, "")
		if err == nil && op.Authorize(access.Describe, access.Group, object) != nil {
			err = op.Authorize(access.Describe, access.Topic, object)
		}
		if err != nil {
			return err
		}
	}
	report.Notes, report.Muted = nil, nil
	for i := range report.Checks {
		c := &report.Checks[i]
		c.Findings = nil
		if c.Status != apitypes.StatusOK {
			c.Message = "the details need " + monitorPermission
		}
	}
	return nil
}

func readHealthRequest(query url.Values) (*healthcollector.Request, error) {
	c := healthcollector.Everything()
	for key, values := range query {
		var err error
		switch text := values[0]; key {
		case "checks":
			c.Checks = strings.Split(strings.Join(values, ","), ",")
		case "name":
			c.Name = text
		case "max-lag":
			c.MaxLag = new(time.Duration)
			*c.MaxLag, err = duration.Parse(text)
			if err != nil || *c.MaxLag < 0 {
				return c, fmt.Errorf("max-lag is a duration like 90s or 5m, not %q", text)
			}
		case "max-messages":
			c.MaxDeadLetters, err = strconv.ParseInt(text, 10, 64)
			if err != nil || c.MaxDeadLetters < 0 {
				return c, fmt.Errorf("max-messages is a number from 0 on, not %q", text)
			}
		case "days":
			days, err := strconv.ParseUint(text, 10, 16)
			if err != nil {
				return c, fmt.Errorf("days is a number from 0 to 65535, not %q", text)
			}
			c.CertificateDays = int(days)
		default:
			return c, fmt.Errorf("there is no parameter %q: checks, name, max-lag, max-messages, days", key)
		}
	}
	return c, nil
}
