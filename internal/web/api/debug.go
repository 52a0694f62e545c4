package api

import (
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/diagnostics"
)

func debugRoutes() []endpoint {
	seconds := fmt.Sprintf("For how many seconds to observe, 1 to %d.", diagnostics.MaxSeconds)
	profile := plain("GET /v1/debug/pprof/{name}", "Get one of Go's profiles of this node: "+strings.Join(diagnostics.ProfileNames, ", "),
		getProfile, numberParam("seconds", fmt.Sprintf("%s The default is %d.", seconds, diagnostics.DefaultSeconds)))
	profile.responseMedia = "application/octet-stream"
	bundle := plain("GET /v1/debug/bundle", "Collect a debug bundle from all nodes", getBundle, numberParam("seconds", seconds+" Required."))
	bundle.responseMedia = "application/zip"
	return []endpoint{profile.alsoBeforeReady(), bundle.alsoBeforeReady()}
}

func getProfile(c *call) error {
	seconds, err := c.number("seconds", diagnostics.DefaultSeconds, 1, diagnostics.MaxSeconds)
	if err != nil {
		return err
	}
	profile, err := c.ops.Profile(c.Context(), c.name(), int(seconds))
	if err != nil {
		return err
	}
	c.streamed = true
	c.w.Header().Set("Content-Type", "application/octet-stream")
	c.w.Header().Set("Cache-Control", "no-store")
	_, _ = c.w.Write(profile) // fails only if the client disconnected
	return nil
}

func getBundle(c *call) error {
	seconds, err := c.number("seconds", 0, 1, diagnostics.MaxSeconds)
	if err != nil {
		return err
	}
	err = c.ops.SendBundle(c.Context(), c.w, int(seconds))
	c.streamed = err == nil
	return err
}
