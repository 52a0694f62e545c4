//go:build linux

package lifecycle

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/test/lifecycle/judge"
)

const (
	sampleInterval       = 10 * time.Second
	samplesPerCheckpoint = 30
	mib                  = 1 << 20
)

// resources lists what must level off, with the growth over half a run that still counts as noise.
// Half an hour has 180 rounds of comeAndGo, so one goroutine or file lost per round is far above it.
var resources = []struct {
	name    string
	noise   float64
	measure func(*node) (float64, error)
}{
	{"MiB of live heap", 8, (*node).liveHeap},
	{"goroutines", 15, (*node).goroutines},
	{"open files outside the segment cache", 15, (*node).uncachedFiles},
	{"MiB on disk", 12, (*node).diskUse},
}

// soak runs the shop while objects and connections come and go. No server restarts meanwhile, since
// that would hide a leak.
func (w *world) soak(duration time.Duration) {
	w.Logf("soak for %s ...", duration)
	w.random = seeded(w.options.Seed, "soak", 0)
	w.standby.limitLocalRetention()
	samples := map[*node]map[string][]float64{}
	shedBefore := map[*node]float64{}
	for _, n := range w.bothSites() {
		samples[n], shedBefore[n] = map[string][]float64{}, n.shedClients()
	}
	began, tick := time.Now(), time.Tick(sampleInterval)
	for taken := 0; taken < judge.MinSamples || time.Since(began) < duration; {
		w.startClients()
		pausedQuery(w)
		for end := taken + samplesPerCheckpoint; taken < end && (taken < judge.MinSamples || time.Since(began) < duration); taken++ {
			comeAndGo(w)
			w.awaitProgress()
			<-tick
			for n, own := range samples {
				n.sample(own)
			}
		}
		w.checkpoint()
		w.Logf("soak: checkpoint passed after %s; acknowledged so far: %s", time.Since(began).Round(time.Second), w.totals())
		for _, n := range w.bothSites() {
			w.Logf("  %s has %s", n, latest(samples[n]))
		}
	}
	for _, n := range w.bothSites() {
		if shed := n.shedClients() - shedBefore[n]; shed > 0 {
			w.Errorf("%s has shed or refused %.0f clients without a fault", n, shed)
		}
		for _, r := range resources {
			if err := judge.LevelsOff(samples[n][r.name], r.noise); err != nil {
				w.Errorf("%s, %s: %v\nsamples: %.0f", n, r.name, err, samples[n][r.name])
			} else {
				w.Logf("%s, %s: levels off: %.1f in the four quarters", n, r.name, judge.Levels(samples[n][r.name]))
			}
		}
	}
}

// shedClients returns how many connections the node has shed or refused because it was unfit to serve.
func (n *node) shedClients() (total float64) {
	var page []byte
	n.w.await(func() error { return n.get("/metrics", &page) })
	series := shedSeries.FindAllSubmatch(page, -1)
	if series == nil {
		n.w.Fatalf("%s has no metric of shed connections", n)
	}
	for _, match := range series {
		count, err := strconv.ParseFloat(string(match[1]), 64)
		n.w.check(err)
		total += count
	}
	return total
}

var shedSeries = regexp.MustCompile(`(?m)^polylog_connections_(?:shed|refused)_total\S* (\S+)$`)

// sample appends a measurement of each resource.
func (n *node) sample(samples map[string][]float64) {
	for _, r := range resources {
		n.w.await(func() error {
			value, err := r.measure(n)
			if err == nil {
				samples[r.name] = append(samples[r.name], value)
			}
			return err
		})
	}
}

func latest(samples map[string][]float64) string {
	var parts []string
	for _, r := range resources {
		parts = append(parts, fmt.Sprintf("%.0f %s", samples[r.name][len(samples[r.name])-1], r.name))
	}
	return strings.Join(parts, ", ")
}

// liveHeap returns the MiB that the last garbage collection found in use, with most of the stacks and globals.
// The allocated heap includes garbage of up to twice that size, which can hide a slow leak or look like one.
// No metric has the live heap, but Go sets the next collection's goal to live * (1 + percent/100).
func (n *node) liveHeap() (float64, error) {
	values, err := n.metrics("go_memstats_next_gc_bytes", "go_gc_gogc_percent")
	if err != nil {
		return 0, err
	}
	goal, percent := values[0], values[1]
	return goal / (1 + percent/100) / mib, nil
}

func (n *node) goroutines() (float64, error) {
	values, err := n.metrics("go_goroutines")
	if err != nil {
		return 0, err
	}
	return values[0], nil
}

// metrics returns the values of metrics without labels, all from one scrape.
func (n *node) metrics(names ...string) ([]float64, error) {
	var page []byte
	if err := n.get("/metrics", &page); err != nil {
		return nil, err
	}
	values := make([]float64, len(names))
	for i, name := range names {
		_, text, _ := strings.Cut(string(page), "\n"+name+" ")
		if _, err := fmt.Sscan(text, &values[i]); err != nil {
			return nil, fmt.Errorf("reading the metric %s of %s: %w", name, n, err)
		}
	}
	return values, nil
}

func (n *node) uncachedFiles() (float64, error) {
	folder := fmt.Sprintf("/proc/%d/fd", n.Pid())
	descriptors, err := os.ReadDir(folder)
	var targets []string
	for _, d := range descriptors {
		if target, err := os.Readlink(filepath.Join(folder, d.Name())); err == nil { // else closed meanwhile
			targets = append(targets, target)
		}
	}
	return float64(judge.UncachedFiles(targets)), err
}

// diskUse returns the size of the data folder in MiB.
func (n *node) diskUse() (size float64, err error) {
	err = filepath.Walk(n.Data(), func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			size += float64(info.Size()) / mib
		}
		return err
	})
	return size, err
}
