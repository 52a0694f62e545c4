package api

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/storage"
	"github.com/polylog-mq/polylog/internal/security/audit"
)

var progressParam = flagParam("progress", `Answer with JSON lines: {"progress": {"bytes": N, "totalBytes": N}} each second, `+
	`and last {"result": BODY} or {"error": TEXT}. An error before the first line has its usual status and body.`)

// withProgress is withBodyAndResult for a long operation. On request its response is a stream of
// apitypes.ProgressLine, which also keeps proxies from closing the connection as idle.
func withProgress[B, R any](
	pattern, summary string, run func(*storage.Operator, context.Context, B, storage.Reporter) (R, error),
) endpoint {
	return withBodyAndResult(pattern, summary, func(c *call, body B) (R, error) {
		return streamProgress(c, func(report storage.Reporter) (R, error) { return run(storage.For(c.ops), c.Context(), body, report) })
	}, progressParam)
}

// streamProgress runs the work of a route that has progressParam.
func streamProgress[R any](c *call, run func(storage.Reporter) (R, error)) (result R, err error) {
	wanted, err := c.flag(progressParam.name)
	switch {
	case err != nil:
		return result, err
	case !wanted:
		return run(nil)
	}
	result, err = run(func(p apitypes.Progress) { c.sendLine(apitypes.ProgressLine[R]{Progress: &p}) })
	switch {
	case err == nil:
		c.sendLine(apitypes.ProgressLine[R]{Result: &result})
	case c.streamed:
		audit.RequestOf(c.Context()).Error = err.Error() // the status is 200 already
		c.sendLine(apitypes.ProgressLine[R]{Error: err.Error()})
	}
	return result, err
}

// sendLine sends one line of a streamed response. Writing fails only if the client has
// disconnected, which also ends the request's context.
func (c *call) sendLine(line any) {
	if !c.streamed {
		c.streamed = true
		c.w.Header().Set("Content-Type", "application/x-ndjson")
	}
	_ = json.NewEncoder(c.w).Encode(line)
	_ = http.NewResponseController(c.w).Flush()
}
