package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"github.com/polylog-mq/polylog/bench/load"
)

var notInFileName = regexp.MustCompile(`[^A-Za-z0-9]+`)

// profiled returns a load that also records a CPU profile of the server, from the start of the measured
// time to the end of the load. The file is named after the line, so the last round's profile remains.
func profiled(dir, line string, work Load) Load {
	return func(ctx context.Context, t Target, count, end func()) (load.Result, error) {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return load.Result{}, fmt.Errorf("create the folder for profiles: %w", err)
		}
		counting, ended, recorded := make(chan struct{}), make(chan struct{}), make(chan error)
		go func() {
			select {
			case <-counting:
			case <-ended: // the load has failed early, or measures no resources
				recorded <- nil
				return
			}
			stop, err := t.Server.Profile(filepath.Join(dir, notInFileName.ReplaceAllString(line, "-")+".perf"))
			<-ended
			if err == nil {
				err = stop()
			}
			recorded <- err
		}()
		r, err := work(ctx, t, func() { count(); close(counting) }, end)
		close(ended)
		return r, errors.Join(err, <-recorded)
	}
}
