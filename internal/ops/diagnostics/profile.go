package diagnostics

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/pprof"
	"runtime/trace"
	"sync"
	"time"
)

// ErrBusy refuses a profile or a bundle while another one is being taken.
var ErrBusy = errors.New("another profile or bundle is being taken: try again when it has ended")

// The profiles, under the names that Go's net/http/pprof gives them.
const (
	CPU       = "profile"
	Heap      = "heap"
	Allocs    = "allocs"
	Goroutine = "goroutine"
	Mutex     = "mutex"
	Block     = "block"
	Trace     = "trace"
)

// ProfileNames lists all profiles.
var ProfileNames = []string{CPU, Heap, Allocs, Goroutine, Mutex, Block, Trace}

// profiling is held while profiles are taken. Go's profilers belong to the process, not to a node.
var profiling sync.Mutex

// TakeProfiles returns the named profiles by name. Those that sample do so together, for the given time.
func TakeProfiles(ctx context.Context, d time.Duration, names ...string) (map[string]*bytes.Buffer, error) {
	if !profiling.TryLock() {
		return nil, ErrBusy
	}
	defer profiling.Unlock()
	all := map[string]*bytes.Buffer{}
	for _, name := range names {
		all[name] = new(bytes.Buffer)
	}
	if err := sample(ctx, d, all); err != nil {
		return nil, err
	}
	for name, out := range all {
		if p := pprof.Lookup(name); p != nil { // the CPU profile and the trace are complete already
			if err := p.WriteTo(out, 0); err != nil {
				return nil, fmt.Errorf("writing the %s profile: %w", name, err)
			}
		}
	}
	return all, nil
}

// sample runs the samplers that the wanted profiles need, and switches them off again.
func sample(ctx context.Context, d time.Duration, wanted map[string]*bytes.Buffer) error {
	if wanted[CPU] == nil && wanted[Trace] == nil && wanted[Mutex] == nil && wanted[Block] == nil {
		return nil
	}
	window, end := context.WithTimeout(ctx, d)
	defer end()
	if out := wanted[CPU]; out != nil {
		if err := pprof.StartCPUProfile(out); err != nil {
			return fmt.Errorf("starting the CPU profile: %w", err)
		}
		defer pprof.StopCPUProfile()
	}
	if out := wanted[Trace]; out != nil {
		if err := trace.Start(&traceWriter{out, end}); err != nil {
			return fmt.Errorf("starting the trace: %w", err)
		}
		defer trace.Stop()
	}
	if wanted[Mutex] != nil {
		before := runtime.SetMutexProfileFraction(mutexFraction)
		defer runtime.SetMutexProfileFraction(before)
	}
	if wanted[Block] != nil {
		runtime.SetBlockProfileRate(int(blockRate))
		defer runtime.SetBlockProfileRate(0)
	}
	<-window.Done()
	return ctx.Err()
}

// traceWriter ends a trace that grows too large. It still takes the rest, without which the trace cannot be read.
// Package trace compares its writers, so it must get a pointer.
type traceWriter struct {
	out *bytes.Buffer
	end func()
}

func (w *traceWriter) Write(p []byte) (int, error) {
	if w.out.Len() > maxTraceBytes {
		w.end()
	}
	return w.out.Write(p)
}
