package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/testkit/sim"
)

// child runs this program again with one more flag, and returns its output. Each seed and each
// planted bug gets a process, because a run uses one core, and is never freed if Pebble's disk has failed.
func child(flag, value string) ([]byte, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(context.Background(), self, slices.Concat(os.Args[1:], []string{flag, value})...)
	cmd.Stderr = os.Stderr
	return cmd.Output()
}

// reportSeed is the child's side of runSeed.
func (f *flags) reportSeed() error {
	f.plantChosen()
	c := sim.Campaign{Nodes: f.nodes, Mode: f.mode, Twice: f.twice, Clusters: f.clusters, Shrink: f.shrink, Out: os.Stderr}
	return json.NewEncoder(os.Stdout).Encode(c.Run(f.report))
}

// runSeed runs a seed in a child. A child that crashes is a failed run.
func runSeed(seed uint64) (s sim.Summary) {
	report, err := child("-report", strconv.FormatUint(seed, 10))
	if err == nil {
		err = json.Unmarshal(report, &s)
	}
	if err != nil {
		return sim.Summary{Runs: 1, Failures: []string{fmt.Sprintf("seed %d has no result: %v", seed, err)}}
	}
	return s
}

// campaign runs consecutive seeds, and prints each failure and a summary.
func (f *flags) campaign() error {
	var total sim.Summary
	started, next, running := time.Now(), f.from, 0
	more := func() bool {
		switch {
		case total.Failures != nil && !f.keepGoing:
			return false
		case f.seeds > 0:
			return next < f.from+f.seeds
		}
		return time.Since(started) < f.limit
	}
	results := make(chan sim.Summary)
	for {
		for ; running < f.parallel && more(); next, running = next+1, running+1 {
			go func(seed uint64) { results <- runSeed(seed) }(next)
		}
		if running == 0 {
			break
		}
		s := <-results
		running--
		total.Add(s)
		for _, failure := range s.Failures {
			fmt.Println(failure)
		}
	}
	fmt.Print(total.String())
	if total.Failures != nil {
		return fmt.Errorf("%d of %d runs failed; %s", len(total.Failures), total.Runs, total.Failures[0])
	}
	if lacking := total.Undercovered(); lacking != "" && f.mode.Focus == nil {
		return fmt.Errorf("the campaign does not count: %s", lacking)
	}
	return nil
}

// plantAll plants each bug in a child.
func (f *flags) plantAll() error {
	var (
		children errgroup.Group
		mu       sync.Mutex
		missed   []string
	)
	children.SetLimit(f.parallel)
	for _, b := range fault.All() {
		children.Go(func() error {
			caught, err := child("-bug", b.String())
			mu.Lock()
			defer mu.Unlock()
			fmt.Print(string(caught))
			if err != nil {
				missed = append(missed, b.String())
			}
			return err
		})
	}
	if err := children.Wait(); err != nil {
		return fmt.Errorf("planted bugs were not caught: %s (%w)", strings.Join(missed, ", "), err)
	}
	return nil
}
