package runner

import (
	"context"
	"errors"
	"flag"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/report"
)

// script returns a server's rate in its nth load, counted from 0. A negative rate fails the load.
type script func(n int) float64

// rates returns a script that repeats its last rate.
func rates(r ...float64) script { return func(n int) float64 { return r[min(n, len(r)-1)] } }

// scripted is a run against two scripted servers, with a simulated clock.
type scripted struct {
	*run
	// trace has one letter per load: p for Polylog and k for the peer, in upper case for a round.
	trace string
}

func testOptions(t *testing.T) *Options {
	t.Helper()
	o := newOptions(flag.NewFlagSet("bench", flag.ContinueOnError))
	o.root = t.TempDir()
	if err := os.MkdirAll(o.publishedFolder(), 0o755); err != nil {
		t.Fatal(err)
	}
	o.flags.Int("members", 1000, "")
	o.NeutralString("redis-server", "redis-server", "")
	o.Alias("skip-kafka", "skip-peers")
	return o
}

func runScripts(t *testing.T, args string, ours, theirs script, lines ...Line) *scripted {
	t.Helper()
	o := testOptions(t)
	o.SetFirstWarmup(0)
	if err := o.parse(strings.Fields(args)); err != nil {
		t.Fatal(err)
	}
	var clock time.Time
	s := &scripted{run: &run{
		options: o, warmed: map[*peer.Server]bool{}, now: func() time.Time { return clock },
		report:  &report.Report{Partial: o.Partial, Servers: map[string]report.Server{}},
		targets: []Target{{Column: Ours, Server: &peer.Server{}}, {Column: "kafka", Server: &peer.Server{}}},
	}}
	s.measure = func(_ context.Context, _ Load, target Target) (report.Sample, error) {
		letter := target.Column[:1]
		rate := map[string]script{"p": ours, "k": theirs}[letter](strings.Count(strings.ToLower(s.trace), letter))
		if target.Warmup > 0 {
			letter = strings.ToUpper(letter)
		}
		s.trace, clock = s.trace+letter, clock.Add(target.Warmup+target.Duration)
		if rate < 0 {
			return report.Sample{}, errors.New("refused")
		}
		return report.Sample{Result: load.Result{Records: int64(rate), Seconds: 1}}, nil
	}
	if len(lines) == 0 {
		lines = []Line{{Name: "send"}}
	}
	if err := s.lines(t.Context(), lines); err != nil {
		t.Fatal(err)
	}
	return s
}

// publish writes the report, and returns its page and whether that is in bench/results.
func (s *scripted) publish(t *testing.T) (page string, published bool, err error) {
	t.Helper()
	var b strings.Builder
	err = s.write("test", &b)
	files, _ := os.ReadDir(s.options.publishedFolder())
	if _, missing := os.Stat(filepath.Join(s.options.root, "bin", "bench", "test-partial.md")); (missing != nil) != (len(files) > 0) {
		t.Errorf("want the report in exactly one folder; bench/results has %d files, bin/bench: %v", len(files), missing)
	}
	return b.String(), len(files) > 0, err
}

func TestWarmupThenAlternatingRounds(t *testing.T) {
	flat, two := rates(100), []Line{{Name: "a"}, {Name: "b"}}
	other := func(context.Context, Target, func(), func()) (load.Result, error) { return load.Result{}, nil }
	for _, c := range []struct {
		name, args string
		peer       script
		lines      []Line
		want       string
	}{
		{"steady servers", "", flat, nil, "pppp kkkk PK KP PK"},
		{"no throughput at all", "", rates(0), nil, "pppp kkkk PK KP PK"},
		{"a JVM that compiles", "", rates(34, 50, 70, 85), nil, "pppp kkkkkkk PK KP PK"},
		{"one slow step is no plateau", "", rates(40, 50, 45, 80, 100), nil, "pppp kkkkkkkk PK KP PK"},
		{"fast rounds resume the warm-up", "", rates(9, 9, 9, 9, 13), nil, "pppp kkkk PK KP PK k PK KP PK"},
		{"one fast round does not", "", rates(9, 9, 9, 9, 13, 9), nil, "pppp kkkk PK KP PK"},
		{"nor does a warm-up with another load", "", rates(9, 9, 9, 9, 13), []Line{{WarmWith: other}}, "pppp kkkk PK KP PK"},
		{"rounds that always beat the steps repeat once", "", rates(9, 9, 9, 9, 13, 13, 13, 9, 13), nil, "pppp kkkk PK KP PK k PK KP PK"},
		{"only the first line has a minimum", "-first-warmup 6s", flat, two, "pppppp kkkkkk PK KP PK pppp kkkk PK KP PK"},
		{"new code has the minimum again", "-first-warmup 6s", flat, []Line{{Name: "a"}, {Name: "b", NewCode: true}}, strings.Repeat("pppppp kkkkkk PK KP PK", 2)},
		{"no warm-up, still all rounds", "-rounds 4", flat, []Line{{NoWarmup: true}}, "PK KP PK KP"},
		{"a failed peer stops", "", rates(9, 9, 9, 9, 9, -1), nil, "pppp kkkk PK KP P"},
		{"a budget keeps one round of each line", "-budget 4s", flat, two, "pp PK PK"},
	} {
		if got := runScripts(t, c.args, flat, c.peer, c.lines...).trace; got != strings.ReplaceAll(c.want, " ", "") {
			t.Errorf("%s: loads ran as %s, want %s", c.name, got, c.want)
		}
	}
}

func TestSlowRiseIsNoPlateau(t *testing.T) {
	s := runScripts(t, "-first-warmup 15s", rates(100), func(n int) float64 { return 1e4 * math.Pow(1.01, float64(min(n, 60))) })
	if steps := strings.Count(s.trace, "k"); steps < 60 || steps > 150 {
		t.Errorf("the rate rises by 1 %% a step for 60 steps, but the warm-up had %d", steps)
	}
}

func TestBusyCompilerIsNoPlateau(t *testing.T) {
	var steps []report.Sample
	for i, seconds := range []float64{0.9, 0.5, 0.05, 0.05, 0.05, 0.05} {
		steps = append(steps, report.Sample{Result: load.Result{Records: 100, Seconds: 1}, CompileSeconds: seconds})
		if got, want := compiling(steps), i < 5; got != want {
			t.Errorf("after %d steps, compiling = %v, want %v", i+1, got, want)
		}
	}
}

func TestFallingLatencyAtFixedRate(t *testing.T) {
	var steps []report.Sample
	for i, p50 := range []int64{900, 700, 500, 500, 500, 500} {
		steps = append(steps, report.Sample{Result: load.Result{Records: 100, Seconds: 1, Latency: load.Latency{P50: p50}}})
		if got, want := improving(steps), i < 5; got != want {
			t.Errorf("after %d steps, improving = %v, want %v", i+1, got, want)
		}
	}
}

func TestMedianAndSpreadExcludeWarmup(t *testing.T) {
	page, published, err := runScripts(t, "", rates(999, 999, 999, 999, 300, 100, 240), rates(100)).publish(t)
	if err != nil || !published {
		t.Fatalf("published = %v, error %v", published, err)
	}
	for _, want := range []string{"| send | 2.40 (1.00–3.00) |", "| send | polylog | 240 (100–300) |", "| 4 | 3 |\n"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q:\n%s", want, page)
		}
	}
}

func TestFlagsThatPreventPublishing(t *testing.T) {
	for args, want := range map[string]bool{
		"-rounds 5 -duration 10s -members 2000": true, "-rounds 3 -skip-peers=false": true, "-redis-server /opt/redis -first-port 20000": true,
		"-rounds 2": false, "-duration 1s": false, "-warmup 0": false, "-max-warmup 0": false, "-members 10": false,
		"-only 650": false, "-skip-kafka": false, "-budget 10h": false, "-binary old": false, "-against old": false,
	} {
		page, published, err := runScripts(t, args, rates(100), rates(100)).publish(t)
		if err != nil || published != want || strings.Contains(page, "Partial run") == want {
			t.Errorf("%s: published = %v, want %v; error %v\n%s", args, published, want, err, page)
		}
	}
}

func TestOutcomesThatPreventPublishing(t *testing.T) {
	flat, failsLate := rates(100), rates(9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, -1)
	for _, c := range []struct {
		name         string
		ours, theirs script
		want         bool
	}{
		{"Polylog fails a round", failsLate, flat, false},
		{"the peer fails every line", flat, rates(-1), false},
		{"the peer never levels off", flat, func(n int) float64 { return float64(100 + 100*n) }, false},
		{"the peer fails one line", flat, failsLate, true},
	} {
		page, published, err := runScripts(t, "", c.ours, c.theirs, Line{Name: "a"}, Line{Name: "b"}).publish(t)
		if published != c.want || (err == nil) != c.want {
			t.Errorf("%s: published = %v, want %v; error %v", c.name, published, c.want, err)
		}
		if c.want && (strings.Contains(page, "| b | kafka |") || !strings.Contains(page, "b failed on kafka")) {
			t.Errorf("%s: want a note, and no figures from two rounds:\n%s", c.name, page)
		}
	}
}

func TestPartialRunRefusesResultsFolder(t *testing.T) {
	for _, path := range []string{"bench/results", "bench/results/new", "link", "link/new"} {
		o := testOptions(t)
		if err := os.Symlink(o.publishedFolder(), filepath.Join(o.root, "link")); err != nil {
			t.Fatal(err)
		}
		if err := o.parse([]string{"-rounds", "1", "-results", filepath.Join(o.root, path)}); err == nil {
			t.Errorf("a run of one round may write to %s", path)
		}
	}
	if err := runScripts(t, "-rounds 1 -name ../../bench/results/kafka", rates(1), rates(1)).write("test", io.Discard); err == nil {
		t.Error("a run of one round may write to bench/results through -name")
	}
}

func TestFailedCheckFailsTheLine(t *testing.T) {
	differ := func(_ context.Context, columns []string) error {
		return errors.New(strings.Join(columns, " and ") + " differ")
	}
	s := runScripts(t, "", rates(100), rates(50), Line{Name: "equal"}, Line{Name: "unequal", Check: differ})
	page, published, _ := s.publish(t)
	if published || len(s.report.Lines) != 1 || !strings.Contains(page, "unequal failed on polylog: polylog and kafka differ") {
		t.Errorf("want an unpublished page with figures for one line; published: %v\n%s", published, page)
	}
}
