// Package nodereport has the sources of a node's files in a debug bundle. Each source picks its fields, and none
// copies a definition or the text of an application's error, because those can hold secrets and parts of messages.
// The README in package diagnostics describes the files.
package nodereport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"runtime/pprof"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/cluster"
	"github.com/polylog-mq/polylog/internal/ops/diagnostics"
)

// Options has what a report needs besides ops.Node.
type Options struct {
	// Settings has the value of each setting at the start, by key.
	Settings map[string]string
	Log      *diagnostics.RecentLog
	// FS and DataDir locate the data folder.
	FS      vfs.FS
	DataDir string
	// Scrape writes a page of metrics, such as "/metrics".
	Scrape func(ctx context.Context, path string, w io.Writer) error
	// ReadKernelFile reads a file of /proc or /sys.
	ReadKernelFile func(name string) ([]byte, error)
}

type reporter struct {
	Options
	node ops.Node
	disk diskProbe
}

// Sources returns the sources by name. The node must have a Broker.
func Sources(n ops.Node, o Options) map[string]diagnostics.Source {
	r := &reporter{Options: o, node: n}
	return map[string]diagnostics.Source{
		"node":        r.describeNode,
		"settings":    r.settings,
		"health":      r.health,
		"cluster":     r.cluster,
		"disk":        r.probeDisk,
		"connections": r.connections,
		"queues":      r.queues,
		"log":         r.log,
		"profiles":    profiles,
		"goroutines":  goroutines,
		"metrics":     twice("metrics", func(ctx context.Context, w io.Writer) error { return o.Scrape(ctx, "/metrics", w) }),
		"objects":     twice("objects", func(ctx context.Context, w io.Writer) error { return o.Scrape(ctx, "/metrics/per-object", w) }),
		"machine":     twice("machine", r.machine),
	}
}

// twice returns a source that writes a file at the start of the observation, and another at its end.
func twice(name string, write func(context.Context, io.Writer) error) diagnostics.Source {
	return func(ctx context.Context, p *diagnostics.Part) error {
		stamped := func(w io.Writer) error {
			fmt.Fprintf(w, "# taken at %s\n", time.Now().UTC().Format(time.RFC3339Nano))
			return write(ctx, w)
		}
		first := p.AddWritten(name+"-1.txt", stamped)
		if err := p.AwaitWindow(ctx); err != nil {
			return err
		}
		return errors.Join(first, p.AddWritten(name+"-2.txt", stamped))
	}
}

func (r *reporter) describeNode(_ context.Context, p *diagnostics.Part) error {
	n := r.node
	memory := n.Broker().Health().Memory
	requests, answers := n.Budget().Usage()
	p.AddJSON("node.json", map[string]any{
		"version": n.Version(), "go": runtime.Version(), "platform": runtime.GOOS + "/" + runtime.GOARCH,
		"state": n.State().String(), "waitsFor": n.WaitsFor(), "started": n.Started().UTC(), "listeners": ops.Addresses(n.Listening()),
		"processors": runtime.NumCPU(), "usableProcessors": runtime.GOMAXPROCS(0), "setup": n.Setup(),
		"machineTime": time.Now().UTC(), "clock": cluster.DescribeClock(n),
		"memory": map[string]any{
			"alarm": memory.Low, "usedBytes": memory.Used, "limitBytes": memory.Limit, "cacheBytes": memory.Cache,
			"requests": requests, "answers": answers,
		},
	})
	return nil
}

// secretSettings have a credential as their value. All other credentials are in files, which the settings only name.
var secretSettings = []string{"cluster.join", "tier.access-key"}

func (r *reporter) settings(_ context.Context, p *diagnostics.Part) error {
	all := r.node.Changed()
	for key, value := range r.Settings {
		if _, changed := all[key]; !changed {
			all[key] = value
		}
	}
	for _, key := range secretSettings {
		if all[key] != "" {
			all[key] = diagnostics.Omitted
		}
	}
	p.AddJSON("settings.json", all)
	return nil
}

func (r *reporter) cluster(_ context.Context, p *diagnostics.Part) error {
	p.AddJSON("cluster.json", cluster.DescribeCluster(r.node))
	return nil
}

func (r *reporter) log(ctx context.Context, p *diagnostics.Part) error {
	if err := p.AwaitWindow(ctx); err != nil {
		return err
	}
	return p.AddWritten("log.txt", r.Log.Write)
}

func profiles(ctx context.Context, p *diagnostics.Part) error {
	all, err := diagnostics.TakeProfiles(ctx, p.Window,
		diagnostics.CPU, diagnostics.Heap, diagnostics.Goroutine, diagnostics.Mutex, diagnostics.Block)
	for name, profile := range all {
		if name == diagnostics.CPU {
			name = "cpu"
		}
		p.Add(name+".pprof", profile.Bytes())
	}
	return err
}

// goroutines writes the form that counts equal stacks. The longer form shows arguments, which are raw memory.
func goroutines(_ context.Context, p *diagnostics.Part) error {
	return p.AddWritten("goroutines.txt", func(w io.Writer) error { return pprof.Lookup(diagnostics.Goroutine).WriteTo(w, 1) })
}

// kernelFiles leaves out the command line, the environment and the options of mounts, which can hold credentials.
var kernelFiles = []string{
	"/proc/version", "/proc/loadavg", "/proc/pressure/cpu", "/proc/pressure/io", "/proc/pressure/memory", "/proc/meminfo",
	"/proc/diskstats", "/proc/net/sockstat", "/proc/self/limits", "/proc/self/status", "/proc/self/io", "/proc/self/cgroup",
	"/sys/fs/cgroup/cpu.max", "/sys/fs/cgroup/cpu.stat", "/sys/fs/cgroup/io.max", "/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory.events",
}

// machine writes the kernel's files that this system has.
func (r *reporter) machine(_ context.Context, w io.Writer) error {
	for _, name := range kernelFiles {
		if text, err := r.ReadKernelFile(name); err == nil {
			fmt.Fprintf(w, "\n== %s\n%s", name, text)
		}
	}
	return nil
}
