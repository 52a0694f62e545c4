// Package report collects the samples of a run, computes medians and ratios, and writes them as
// JSON, as a Markdown page and as plots.
package report

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/bench/load"
)

// Sample is one run of one line on one server.
type Sample struct {
	load.Result
	CPUSeconds   float64 `json:"server_cpu_seconds"`
	Resident     int64   `json:"server_resident_bytes"`
	BytesWritten int64   `json:"server_bytes_written"`
	// ClientSeconds is the load generator's CPU time, which is unavailable to a server on the
	// same machine. It is 0 if it was not measured.
	ClientSeconds float64 `json:"client_cpu_seconds,omitempty"`
	// CompileSeconds is the CPU time of a JVM's compilers, including the unmeasured start of the round.
	CompileSeconds float64 `json:"server_compile_seconds,omitempty"`
	// DiskUsed is the size of the server's folder in bytes at the end of the round.
	DiskUsed int64 `json:"server_disk_bytes"`
	// Allocations and AllocatedBytes are the server's heap allocations, or 0 if they were not counted.
	Allocations    int64 `json:"server_allocations,omitempty"`
	AllocatedBytes int64 `json:"server_allocated_bytes,omitempty"`
}

// CPUPerRequest returns the server's CPU time per request, in microseconds.
func (s Sample) CPUPerRequest() float64 { return per(s.CPUSeconds*1e6, s.Requests) }

// ClientPerRequest returns the load generator's CPU time per request, in microseconds.
func (s Sample) ClientPerRequest() float64 { return per(s.ClientSeconds*1e6, s.Requests) }

// CPUPerRecord returns the server's CPU time per record, in microseconds.
func (s Sample) CPUPerRecord() float64 { return per(s.CPUSeconds*1e6, s.Records) }

// CPUPerGB returns seconds of the server's processor time per 10^9 bytes of
// values.
func (s Sample) CPUPerGB() float64 { return per(s.CPUSeconds*1e9, s.Bytes) }

// WrittenPerByte returns the bytes given to the disk per byte of values.
func (s Sample) WrittenPerByte() float64 { return per(float64(s.BytesWritten), s.Bytes) }

func per(v float64, n int64) float64 {
	if n == 0 {
		return 0
	}
	return v / float64(n)
}

// Limit names the machine resource that bounds a line's speed.
type Limit string

// The limits. A line's throughput is compared with the speed of its limit. For SyncLatency, its
// median latency is compared with the time of a synced 4 KiB write.
const (
	NoLimit     Limit = ""
	SyncLatency Limit = "sync of 4 KiB"
	DiskWrite   Limit = "synced write"
	Loopback    Limit = "loopback copy"
)

// Report is a whole run.
type Report struct {
	Time    time.Time         `json:"time"`
	Commit  string            `json:"commit"`
	Title   string            `json:"title"`
	Columns string            `json:"columns"` // description of the columns
	Options string            `json:"options"`
	Machine Machine           `json:"machine"`
	Servers map[string]Server `json:"servers"`
	Lines   []Line            `json:"lines"`
	// Bare is the column of the bare server, or "". That server does only the unavoidable work,
	// and shows the limit of this machine. It does not count as a peer.
	Bare string `json:"bare,omitempty"`
	// Mean, if set, names the lines that the page sums up by geometric means.
	Mean *Mean `json:"mean,omitempty"`
	// Notes lists the loads that failed or were cut short.
	Notes []string `json:"notes,omitempty"`
	// Partial lists the reasons why the run must not be published. It is empty for a full run.
	Partial []string `json:"partial,omitempty"`
	// Warmups holds the result of every warm-up step, by line and column.
	Warmups map[string]map[string][]Step `json:"warmups,omitempty"`
}

// Step is the result of one warm-up step.
type Step struct {
	PerSecond float64 `json:"records_per_s"`
	P50       int64   `json:"p50_us"`
}

// Server describes one server of the run.
type Server struct {
	Version      string  `json:"version"`
	StartSeconds float64 `json:"start_seconds"`
	// FirstAckSeconds is the time from starting the process on an empty folder to the first
	// acknowledged record. It includes creating a topic.
	FirstAckSeconds float64 `json:"first_ack_seconds,omitempty"`
	IdleResident    int64   `json:"idle_resident_bytes,omitempty"`
	// IdleCPU is the share of one processor that the idle server takes.
	IdleCPU float64 `json:"idle_cpu_share,omitempty"`
}

// Line is one row of the report: the samples of one workload, by column.
type Line struct {
	Name    string              `json:"name"`
	Limit   Limit               `json:"limit,omitempty"`
	Columns []string            `json:"columns"`
	Samples map[string][]Sample `json:"samples"`
}

// New starts a report. It measures the machine's limits with files in dir, and reads the commit
// of the checkout at root. The title, the description of the columns and the extent appear on
// the page.
func New(ctx context.Context, dir, root, title, columns string, extent Extent) *Report {
	commit := "unknown"
	cmd := exec.CommandContext(ctx, "git", "describe", "--always", "--dirty")
	cmd.Dir = root
	if out, err := cmd.Output(); err == nil {
		commit = strings.TrimSpace(string(out))
	}
	return &Report{
		Time:    time.Now().UTC(),
		Commit:  commit,
		Title:   title,
		Columns: columns,
		Options: extent.String(),
		Machine: measureMachine(dir),
		Servers: map[string]Server{},
		Partial: slices.Clone(extent.Partial),
	}
}

// AddServer records a server under the name that its columns share, such as "rabbitmq" for
// "rabbitmq, classic" and "rabbitmq, quorum".
func (r *Report) AddServer(columns []string, s Server) {
	name := columns[0]
	if len(columns) > 1 {
		name, _, _ = strings.Cut(name, ",")
	}
	r.Servers[name] = s
}

// AddWarmup records the warm-up of one line on one column.
func (r *Report) AddWarmup(line, column string, steps []Sample) {
	if r.Warmups == nil {
		r.Warmups = map[string]map[string][]Step{}
	}
	if r.Warmups[line] == nil {
		r.Warmups[line] = map[string][]Step{}
	}
	for _, s := range steps {
		r.Warmups[line][column] = append(r.Warmups[line][column], Step{math.Round(s.PerSecond()), s.Latency.P50})
	}
}

// Add records one sample. The first column that is added is the one that is compared with all
// others.
func (r *Report) Add(line string, limit Limit, column string, s Sample) {
	i := slices.IndexFunc(r.Lines, func(l Line) bool { return l.Name == line })
	if i < 0 {
		i = len(r.Lines)
		r.Lines = append(r.Lines, Line{Name: line, Limit: limit, Samples: map[string][]Sample{}})
	}
	l := &r.Lines[i]
	if !slices.Contains(l.Columns, column) {
		l.Columns = append(l.Columns, column)
	}
	l.Samples[column] = append(l.Samples[column], s)
}

// Note records that a load failed or was cut short.
func (r *Report) Note(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

// Disqualify records a reason why the run must not be published.
func (r *Report) Disqualify(reason string) {
	if !slices.Contains(r.Partial, reason) {
		r.Partial = append(r.Partial, reason)
	}
}

// Write stores the report in dir under a name, as JSON, as a page with tables,
// and as plots, and prints the page to w.
func (r *Report) Write(dir, name string, w io.Writer) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("write the report: %w", err)
	}
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return fmt.Errorf("encode the report: %w", err)
	}
	plots := r.plots()
	page := r.page(name, plots)
	files := map[string]string{".json": string(b) + "\n", ".md": page}
	for _, p := range plots {
		files["-"+p.name+".svg"] = p.svg()
	}
	var errs []error
	for suffix, text := range files {
		errs = append(errs, os.WriteFile(filepath.Join(dir, name+suffix), []byte(text), 0o644))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("write the report: %w", err)
	}
	_, err = fmt.Fprintln(w, page)
	return err
}

// values returns a figure for each round.
func (l *Line) values(column string, f func(Sample) float64) (v []float64) {
	for _, s := range l.Samples[column] {
		v = append(v, f(s))
	}
	return v
}

// ratios returns column a's figure divided by column b's, for each round. Rounds are paired
// because the machine's speed drifts between them.
func (l *Line) ratios(a, b string, f func(Sample) float64) (v []float64) {
	x, y := l.Samples[a], l.Samples[b]
	for i := range min(len(x), len(y)) {
		if d := f(y[i]); d > 0 {
			v = append(v, f(x[i])/d)
		}
	}
	return v
}

func (l *Line) median(column string, f func(Sample) float64) float64 {
	return middle(l.values(column, f))
}

func (l *Line) ratio(a, b string, f func(Sample) float64) float64 { return middle(l.ratios(a, b, f)) }

// middle sorts v and returns its median, or 0 if v is empty.
func middle(v []float64) float64 {
	if len(v) == 0 {
		return 0
	}
	slices.Sort(v)
	return (v[(len(v)-1)/2] + v[len(v)/2]) / 2
}

// share returns the fraction of the machine's limit that a column reached, or 0 if the line has
// no limit.
func (l *Line) share(m *Machine, column string) float64 {
	speed := l.median(column, Sample.MegabytesPerSecond)
	switch l.Limit {
	case SyncLatency:
		if p50 := l.median(column, p50); p50 > 0 {
			return m.smallSync() / p50
		}
	case DiskWrite:
		return speed / max(1, min(m.write(), m.LoopbackCopyGBs*1e3))
	case Loopback:
		return speed / max(1, m.LoopbackCopyGBs*1e3)
	}
	return 0
}

func resident(s Sample) float64 { return float64(s.Resident) }

func p50(s Sample) float64  { return float64(s.Latency.P50) / 1e3 }
func p99(s Sample) float64  { return float64(s.Latency.P99) / 1e3 }
func p999(s Sample) float64 { return float64(s.Latency.P999) / 1e3 }
