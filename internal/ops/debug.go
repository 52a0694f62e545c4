package ops

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/diagnostics"
)

// Profile returns one of Go's profiles of this node. A profile that samples does so for the given seconds. It needs an administrator.
func (o *Operator) Profile(ctx context.Context, name string, seconds int) ([]byte, error) {
	if err := o.RequireAdministrator(); err != nil {
		return nil, err
	}
	if !slices.Contains(diagnostics.ProfileNames, name) {
		return nil, Errorf(NotFound, "there is no such profile; there are: %s", strings.Join(diagnostics.ProfileNames, ", "))
	}
	if err := checkSeconds(seconds); err != nil {
		return nil, err
	}
	all, err := diagnostics.TakeProfiles(ctx, time.Duration(seconds)*time.Second, name)
	if err != nil {
		return nil, classifyBusy(err)
	}
	return all[name].Bytes(), nil
}

// SendBundle observes all nodes for the given seconds, and answers with a debug bundle. It needs an administrator. After
// an error it has written nothing.
func (o *Operator) SendBundle(ctx context.Context, w http.ResponseWriter, seconds int) error {
	if err := o.RequireAdministrator(); err != nil {
		return err
	}
	if err := checkSeconds(seconds); err != nil {
		return err
	}
	bundle, err := o.node.Diagnostics().Start(ctx, seconds)
	if err != nil {
		return classifyBusy(err)
	}
	w.Header().Set("Content-Type", "application/zip")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Disposition", `attachment; filename="`+bundle.FileName()+`"`)
	// A browser shows the download from here on. Writing fails only if the client has disconnected.
	_ = http.NewResponseController(w).Flush()
	_ = bundle.Write(ctx, w)
	return nil
}

func checkSeconds(seconds int) error {
	if seconds < 1 || seconds > diagnostics.MaxSeconds {
		return Errorf(Invalid, "seconds must be 1 to %d", diagnostics.MaxSeconds)
	}
	return nil
}

func classifyBusy(err error) error {
	if errors.Is(err, diagnostics.ErrBusy) {
		return Errorf(Overloaded, "%w", err)
	}
	return err
}
