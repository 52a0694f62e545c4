package oracle

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/test/harness"
)

var (
	record = flag.Bool("record", false, "ask RabbitMQ, and write down what it answers")
	count  = flag.Int("random", 0, "hold so many random dialogues with RabbitMQ and with Polylog")
	seed   = flag.Uint64("seed", 1, "the first random dialogue's seed")
	only   = flag.String("only", "", "only dialogues whose name contains this")
	// Dialogues run concurrently because they mostly wait. Record tracing dialogues with
	// -together 1: RabbitMQ loses one of two vhosts whose tracing starts at the same time.
	together = flag.Int("together", 24, "how many dialogues are held at once")
)

// files returns the dialogues, by file.
func files(t *testing.T) map[string][]*dialogue {
	t.Helper()
	names, err := filepath.Glob("testdata/[0-9]*.txt")
	if err != nil || len(names) == 0 {
		t.Fatalf("no dialogues: %v", err)
	}
	all := map[string][]*dialogue{}
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if all[name], err = parse(string(text)); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if back := write(all[name]); !*record && back != string(text) {
			t.Errorf("%s is not in the form that -record writes", name)
		}
	}
	return all
}

// each calls fn for every dialogue, several at once, and passes each call a unique number.
func each(all map[string][]*dialogue, fn func(file string, d *dialogue, n int)) {
	var wg sync.WaitGroup
	places := make(chan struct{}, *together)
	n := 0
	for file, ds := range all {
		for _, d := range ds {
			n++
			if !strings.Contains(d.name, *only) {
				continue
			}
			places <- struct{}{}
			mine := n
			wg.Go(func() {
				fn(file, d, mine)
				<-places
			})
		}
	}
	wg.Wait()
}

// TestRecord records the dialogues again with a real RabbitMQ. It is skipped without -record.
func TestRecord(t *testing.T) {
	if !*record {
		t.Skip("-record asks RabbitMQ")
	}
	address, api, stop, err := startRabbit(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	all := files(t)
	each(all, func(_ string, d *dialogue, n int) {
		r := &run{address: address, api: api, prefix: fmt.Sprintf("o%d-", n), patience: 10 * time.Second, quiet: 400 * time.Millisecond}
		for i := range d.steps {
			d.steps[i].answers = nil
		}
		answers, err := r.hold(d, false)
		if err != nil {
			t.Errorf("%s: %v", d.name, err)
			return
		}
		for i := range answers {
			d.steps[i].answers = answers[i]
		}
	})
	for file, ds := range all {
		if err := os.WriteFile(file, []byte(write(ds)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// TestRandom records random dialogues with RabbitMQ and replays them against Polylog. It runs
// only with -random. A failure names its seed.
func TestRandom(t *testing.T) {
	compareRandom(t, randomSeed, func(seed uint64) generator { return newRandom(seed) })
}

// TestRandomReturns is TestRandom for the order after returns, in every type of queue.
func TestRandomReturns(t *testing.T) {
	compareRandom(t, randomSeed+"of returns ", func(seed uint64) generator { return newRandomReturns(seed) })
}

// compareRandom compares the dialogues of a generator. Their names in differences.txt are listedAs and the seed.
func compareRandom(t *testing.T, listedAs string, newGenerator func(seed uint64) generator) {
	if *count == 0 {
		t.Skip("-random N asks RabbitMQ")
	}
	address, api, stop, err := startRabbit(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	s := harness.Start(t)
	var ds []*dialogue
	for i := range *count {
		ds = append(ds, &dialogue{name: fmt.Sprintf("go test ./oracle -run '%s$' -random 1 -seed %d", t.Name(), *seed+uint64(i))})
	}
	var differ atomic.Int64
	meant := differences(t)
	each(map[string][]*dialogue{"": ds}, func(_ string, d *dialogue, n int) {
		from := *seed + uint64(n-1)
		reason := meant[fmt.Sprint(listedAs, from)]
		var said *dialogue
		var differs string
		var err error
		// On a busy machine, a late answer of RabbitMQ is recorded under a later step. So an unexpected result is
		// recorded again, with a longer wait for answers.
		for attempt, quiet := range []time.Duration{150 * time.Millisecond, time.Second} {
			number := n + attempt*len(ds)
			r := &run{address: address, api: api, prefix: fmt.Sprintf("r%d-", number), patience: 5 * time.Second, quiet: quiet}
			if said, err = generate(newGenerator(from), r, d.name); err != nil {
				t.Errorf("%s: RabbitMQ: %v", d.name, err)
				return
			}
			differs, err = hold(s, said, number, reason != "")
			if err != nil || (differs != "") == (reason != "") {
				break
			}
		}
		switch {
		case err != nil:
			t.Errorf("%s: %v", d.name, err)
		case differs == "" && reason != "":
			t.Errorf("%s: no difference any more; it is listed: %s", d.name, reason)
		case differs != "" && reason == "":
			t.Errorf("%s\n%s\nin\n%s", d.name, differs, write([]*dialogue{said}))
		}
		if differs != "" {
			differ.Add(1)
		}
	})
	t.Logf("%d random dialogues, %d differ", *count, differ.Load())
}

// randomSeed begins the name of a random dialogue in differences.txt.
const randomSeed = "random: seed "

// differences reads the dialogues in which Polylog is meant to differ: file and
// name, and the reason.
func differences(t *testing.T) map[string]string {
	t.Helper()
	text, err := os.ReadFile("testdata/differences.txt")
	if err != nil {
		t.Fatal(err)
	}
	meant := map[string]string{}
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		name, reason, ok := strings.Cut(line, " -- ")
		if !ok {
			t.Fatalf("differences.txt: %q is not FILE: NAME -- REASON", line)
		}
		meant[name] = reason
	}
	return meant
}

// TestDialogues replays the recorded dialogues against Polylog and compares its answers with
// RabbitMQ's.
func TestDialogues(t *testing.T) {
	if *record {
		t.Skip("recording")
	}
	s := harness.Start(t)
	if s.Address("amqp") == "" {
		t.Skip("this server does not listen for AMQP")
	}
	all, meant := files(t), differences(t)
	var mu sync.Mutex
	seen, same := map[string]bool{}, 0
	each(all, func(file string, d *dialogue, n int) {
		name := strings.TrimSuffix(filepath.Base(file), ".txt") + ": " + d.name
		differs, err := hold(s, d, n, meant[name] != "")
		mu.Lock()
		defer mu.Unlock()
		if seen[name] {
			t.Errorf("%s: there are two of them", name)
		}
		seen[name] = true
		if err != nil {
			t.Errorf("%s: %v", name, err)
			return
		}
		switch reason := meant[name]; {
		case differs == "" && reason == "":
			same++
		case differs == "":
			t.Errorf("%s: no difference any more; it is listed: %s", name, reason)
		case reason == "":
			t.Errorf("%s\n%s", name, differs)
		}
	})
	if len(seen) == 0 {
		t.Fatalf("no dialogue's name contains %q", *only)
	}
	for name := range meant {
		if !seen[name] && *only == "" && !strings.HasPrefix(name, randomSeed) {
			t.Errorf("differences.txt names %q, which is no dialogue", name)
		}
	}
	t.Logf("%d dialogues, %d the same frame by frame, %d listed as different", len(seen), same, len(seen)-same)
}

// hold runs a dialogue and returns the first difference, or "". A method without a reply may be
// overtaken by one on another channel, as in RabbitMQ, so a difference is reported only if it
// persists with longer pauses between the steps. A listed difference may be the order of two
// concurrent answers, so it is gone only if several attempts miss it.
func hold(s *harness.Server, d *dialogue, n int, listed bool) (differs string, err error) {
	silences := []time.Duration{10 * time.Millisecond, 100 * time.Millisecond, 500 * time.Millisecond}
	if listed { // the difference may be an extra answer, which a short silence would miss
		silences = slices.Repeat(silences[len(silences)-1:], 5)
	}
	for try, quiet := range silences {
		r := &run{
			address:  s.Address("amqp"),
			api:      s.HTTP() + "/api/",
			prefix:   fmt.Sprintf("o%d-%d-", n, try),
			patience: 3 * time.Second,
			quiet:    quiet,
		}
		answers, err := r.hold(d, true)
		if err != nil {
			return "", err
		}
		differs = compare(d, answers)
		if (differs != "") == listed {
			break
		}
	}
	return differs, nil
}

// compare describes the first step whose answers differ from the recorded ones. It returns ""
// if all match.
func compare(d *dialogue, answers [][]string) string {
	for i, s := range d.steps {
		if slices.Equal(s.answers, answers[i]) || sameTogether(d, answers, i, i+1) || sameTogether(d, answers, i-1, i) ||
			sameTogether(d, answers, i, i+2) || sameTogether(d, answers, i-2, i) {
			continue
		}
		return fmt.Sprintf("  %s\n    RabbitMQ: %s\n    here:     %s", s.say,
			strings.Join(s.answers, "\n              "), strings.Join(answers[i], "\n              "))
	}
	return ""
}

// sameTogether reports whether step i closes a channel, a later step confirms the close after at most a
// wait, and their combined answers match. Polylog requeues the channel's messages at the close, RabbitMQ
// only at the close-ok.
func sameTogether(d *dialogue, answers [][]string, i, confirms int) bool {
	if i < 0 || confirms >= len(d.steps) || !strings.HasSuffix(d.steps[confirms].say, " channel.close-ok") ||
		confirms > i+1 && d.steps[i+1].say != outlive {
		return false
	}
	var recorded []string
	for _, s := range d.steps[i : confirms+1] {
		recorded = append(recorded, s.answers...)
	}
	slices.Sort(recorded)
	return slices.Equal(recorded, slices.Sorted(slices.Values(slices.Concat(answers[i:confirms+1]...))))
}
