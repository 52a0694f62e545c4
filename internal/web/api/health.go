package api

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/duration"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
)

func healthRoutes() []endpoint {
	return []endpoint{{
		pattern: "GET /v1/health", summary: "Run health checks", response: reflect.TypeFor[apitypes.Health](), permission: monitorPermission,
		query: []parameter{
			textParam("checks", "The checks to run, separated by commas."),
			textParam("name", "Check only the group or queue with this name."),
			textParam("max-lag", "How long a record may wait, as in the lag check, such as 90s."),
			numberParam("max-messages", "The number of dead letters that is still healthy."),
			numberParam("days", "The days for which certificates must remain valid."),
		},
		unguarded: func(n ops.Node, m *ops.Meter) http.Handler { return Health(n, m, http.StatusOK) },
	}}
}

// Health returns a handler, behind RequireMonitor, that runs the checks that a request names.
// The parameter failed is the HTTP status to use when a check fails: probes need an error
// status, while API clients need the report.
func Health(s ops.Node, m *ops.Meter, failed int) http.Handler {
	return RequireMonitor(s, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked, err := readCheckup(r.URL.Query())
		if err != nil {
			fail(w, wrong("%v", err))
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), ops.CheckupTime)
		defer cancel()
		report, err := m.Health(ctx, s, asked)
		if err != nil {
			fail(w, wrong("%v", err))
			return
		}
		if err := limitToLogin(s, r, asked.Name, &report); err != nil {
			fail(w, err)
		} else if report.Healthy {
			writeJSON(w, http.StatusOK, report)
		} else {
			writeJSON(w, failed, report)
		}
	}))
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
	for i := range report.Checks {
		c := &report.Checks[i]
		if c.Findings = nil; c.Status != apitypes.StatusOK {
			c.Message = "the details need " + monitorPermission
		}
	}
	return nil
}

func readCheckup(query url.Values) (ops.Checkup, error) {
	c := ops.DefaultCheckup()
	for key, values := range query {
		var err error
		switch text := values[0]; key {
		case "checks":
			c.Checks = strings.Split(strings.Join(values, ","), ",")
		case "name":
			c.Name = text
		case "max-lag":
			if c.MaxLag, err = duration.Parse(text); err != nil || c.MaxLag < 0 {
				return c, fmt.Errorf("max-lag is a duration like 90s or 5m, not %q", text)
			}
		case "max-messages":
			if c.MaxDeadLetters, err = strconv.ParseInt(text, 10, 64); err != nil || c.MaxDeadLetters < 0 {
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
