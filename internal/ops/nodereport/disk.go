package nodereport

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/ops/diagnostics"
)

const (
	// The probe writes probeWrites blocks of probeBytes to probeFile in the data folder, and syncs each.
	probeFile   = "bundle-probe.tmp"
	probeWrites = 5
	probeBytes  = 4096
	// probeGrace is how much longer than the observation the probe may take.
	probeGrace = 2 * time.Second
)

// diskProbe measures syncs itself, because an idle node has none to report. Its lock is held while a probe runs, so
// that a hung disk blocks only one goroutine.
type diskProbe struct{ running sync.Mutex }

type diskReport struct {
	FreeBytes  uint64    `json:"freeBytes"`
	TotalBytes uint64    `json:"totalBytes"`
	Syncs      []float64 `json:"syncMilliseconds"`
	Problem    string    `json:"problem,omitempty"`
}

func (r *reporter) probeDisk(ctx context.Context, p *diagnostics.Part) error {
	ctx, cancel := context.WithTimeout(ctx, p.Window+probeGrace)
	defer cancel()
	times, ended := make(chan time.Duration, probeWrites), make(chan error, 1)
	go func() { ended <- r.disk.run(r.FS, r.FS.PathJoin(r.DataDir, probeFile), times) }()
	h := r.node.Broker().Health()
	report := diskReport{FreeBytes: h.Free, TotalBytes: h.Total}
	select {
	case err := <-ended:
		if err != nil {
			report.Problem = err.Error()
		}
	case <-ctx.Done():
		report.Problem = fmt.Sprintf("the disk has completed only %d of %d small writes in %s", len(times), probeWrites, p.Window+probeGrace)
	}
	for range len(times) {
		report.Syncs = append(report.Syncs, float64((<-times).Microseconds())/1000)
	}
	p.AddJSON("disk.json", report)
	return nil
}

func (d *diskProbe) run(fs vfs.FS, path string, times chan<- time.Duration) (err error) {
	if !d.running.TryLock() {
		return errors.New("the disk has still not completed the writes for an earlier bundle")
	}
	defer d.running.Unlock()
	file, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close(), fs.Remove(path)) }()
	for range probeWrites {
		began := time.Now()
		if _, err := file.Write(make([]byte, probeBytes)); err != nil {
			return err
		}
		if err := file.SyncData(); err != nil {
			return err
		}
		times <- time.Since(began)
	}
	return nil
}
