package health

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/testkit/script"
)

func TestScripts(t *testing.T) {
	script.Run(t, "testdata/*.txt", func(*testing.T) func(*script.Command) string { return newWorld().do })
}

// world is a cluster's applications, and the history of one of its nodes.
type world struct {
	now     time.Time
	history *History
	rules   []Rule
	flows   []*flow
	// fixed has the observations that do not change by themselves.
	fixed Observations
	// dropping has the keys that publishers send in turn to each element of fixed.Unroutable.
	dropping map[Object][]string
	// shown has the lines of the latest findings.
	shown []string
}

var epoch = time.Unix(1_800_000_000, 0)

func newWorld() *world {
	return &world{now: epoch, history: new(History), dropping: map[Object][]string{}}
}

func objectOf(c *script.Command, text string) Object {
	kind, name, _ := strings.Cut(text, "/")
	o := Object{Kind: Kind(kind), Name: name, Stream: c.Str("stream", "")}
	if o.Kind.InVhost() {
		o.Vhost = "/"
	}
	return o
}

// do executes a command. "case" starts a new world, and each line of its body is a command. "run MINUTES" prints each
// change of the findings, and takes the minutes of a failover and a restart.
func (w *world) do(c *script.Command) string {
	switch c.Name {
	case "case":
		*w = *newWorld()
		return w.body(c)
	case "run":
		return w.run(c)
	case "flow":
		o, partition := objectOf(c, c.Args[0]), int32(c.Int("partition", 0))
		i := slices.IndexFunc(w.flows, func(f *flow) bool { return f.reader.Object == o && f.reader.Partition == partition })
		if i < 0 {
			i, w.flows = len(w.flows), append(w.flows, &flow{reader: Reader{Object: o, Partition: partition}, settings: map[string]int64{}})
		}
		w.flows[i].configure(c, w.now)
		if o.Kind != Queue {
			w.flows[i].reader.Topic = "orders"
		}
	case "dead-letters":
		w.fixed.DeadLetters = []DeadLetters{{
			Object:    objectOf(c, c.Args[0]),
			Failed:    c.Int("failed", 0),
			Consumers: c.Int("consumers", 0),
			Retries:   c.Int("retries", 0) > 0,
			Sources:   c.Args[1:],
		}}
		if c.Int("rejected", 0) > 0 {
			w.fixed.DeadLetters[0].Latest = Failure{Source: c.Args[1], Reason: "was rejected", At: w.now}
		}
	case "exchange":
		o := objectOf(c, "exchange/"+c.Args[0])
		w.dropping[o] = c.Args[1:]
		if len(w.fixed.Unroutable) == 0 {
			w.fixed.Unroutable = []Unroutable{{Object: o, Direct: c.Int("direct", 1) > 0}}
		}
		w.fixed.Unroutable[0].Routable = c.Int("routable", 0) > 0
	case "condition":
		w.fixed.Conditions = []Condition{{Code: Code(c.Args[0]), Object: objectOf(c, c.Args[1]), Message: "a message"}}
	case "loss": // of a counter without a stored time
		l := Condition{Code: Code(c.Args[0]), Object: objectOf(c, c.Args[1]), Message: "a message", Amount: c.Int("count", 1)}
		w.fixed.Losses = []Loss{{Condition: l, Ongoing: c.Int("ongoing", 0) > 0}}
	case "repair":
		w.fixed = Observations{}
	case "rule":
		return w.rule(c)
	case "check":
		return w.check(c)
	default:
		panic("unknown command")
	}
	return ""
}

func (w *world) body(c *script.Command) (out string) {
	for _, line := range c.Body {
		words := strings.Fields(line)
		step := script.Command{Name: words[0], Named: map[string]string{}}
		for _, word := range words[1:] {
			if name, value, named := strings.Cut(word, "="); named {
				step.Named[name] = value
			} else {
				step.Args = append(step.Args, word)
			}
		}
		out += w.do(&step)
	}
	return cmp.Or(out, "no finding\n")
}

func (w *world) rule(c *script.Command) string {
	r := Rule{Object: objectOf(c, c.Args[0]), Mute: Code(c.Str("mute", "")), MaxLag: time.Duration(c.Int("max-lag", 0)) * time.Minute}
	if minutes := c.Int("for", 0); minutes > 0 {
		r.Since, r.Until = w.now, w.now.Add(time.Duration(minutes)*time.Minute)
	}
	if err := r.Validate(); err != nil {
		return "refused: " + err.Error() + "\n"
	}
	w.rules = append(w.rules, r)
	return ""
}

func (w *world) observe() *Observations {
	o := &Observations{
		Conditions:  w.fixed.Conditions,
		Losses:      slices.Clone(w.fixed.Losses),
		DeadLetters: w.fixed.DeadLetters,
		Unroutable:  w.fixed.Unroutable,
		Logs:        map[record.TopicID]bool{},
	}
	for _, f := range w.flows {
		f.observe(o, w.history, w.now)
	}
	return o
}

func (w *world) run(c *script.Command) (out string) {
	minutes, _ := strconv.Atoi(c.Args[0])
	began := w.now
	at := func(name string) bool { return w.now.Sub(began) == time.Duration(c.Int(name, 0))*time.Minute }
	for w.now.Sub(began) < time.Duration(minutes)*time.Minute {
		w.now = w.now.Add(Interval)
		for _, f := range w.flows {
			f.step(w.now)
			if at("restart") || at("failover") {
				f.reader.Deliveries, f.reader.Redeliveries = 0, 0
			}
		}
		for i := range w.fixed.Unroutable {
			if u := &w.fixed.Unroutable[i]; len(w.dropping[u.Object]) > 0 {
				u.Dropped++
				u.Key, u.At = w.dropping[u.Object][int(u.Dropped)%len(w.dropping[u.Object])], w.now
			}
		}
		if at("restart") {
			w.history = new(History)
		}
		if at("failover") { // the shards do not answer in this round
			silent := []Condition{{Code: Unknown, Object: Object{Kind: Check, Name: "flows"}}}
			Judge(&Observations{Complete: true, Conditions: silent}, w.history, w.rules, new(Request), w.now)
			continue
		}
		o := w.observe()
		o.Complete = true
		out += w.changes(Judge(o, w.history, w.rules, new(Request), w.now))
	}
	return out
}

func (w *world) changes(found []Finding) string {
	var lines []string
	for _, f := range found {
		state := f.Severity.String()
		if f.Mute != nil {
			state = "muted"
		}
		lines = append(lines, strings.TrimSpace(fmt.Sprintf("%s %s in %s: %s %s", state, f.Code, f.Check, f.Object, f.Cause)))
	}
	slices.Sort(lines)
	if slices.Equal(lines, w.shown) {
		return ""
	}
	w.shown = lines
	return fmt.Sprintf("%-9s %s\n", w.now.Sub(epoch), cmp.Or(strings.Join(lines, "; "), "clear"))
}

// check prints the report of a request for one check.
func (w *world) check(c *script.Command) string {
	j := Judgement{Request: Request{Checks: c.Args}}
	if minutes := c.Int("max-lag", -1); minutes >= 0 {
		j.Request.MaxLag = new(time.Duration(minutes) * time.Minute)
	}
	j.Findings = Judge(w.observe(), w.history, w.rules, &j.Request, w.now)
	report := j.Report(func(Object) bool { return c.Int("reads", 1) > 0 })
	out := strings.TrimSpace(fmt.Sprintf("check %s: healthy %t, %s %s",
		c.Args[0], report.Healthy, report.Checks[0].Status, report.Checks[0].Message)) +
		"\n"
	for _, f := range report.Checks[0].Findings {
		out += fmt.Sprintf("  evidence: %v\n  next: %s\n", f.Evidence, f.Remedy)
	}
	return out
}

func TestCatalogue(t *testing.T) {
	kinds := 0
	for i := range Catalogue {
		e := &Catalogue[i]
		kinds += len(e.Kinds)
		if e.Severity == Critical && e.Scope() != Broker {
			t.Errorf("%s is critical, but concerns applications", e.Code)
		}
		if !strings.HasSuffix(e.Meaning, ".") || !strings.HasSuffix(e.Remedy, ".") || (e.Check == "") != slices.Equal(e.Kinds, on(Check)) {
			t.Errorf("%s lacks its meaning, remedy or check", e.Code)
		}
	}
	if kinds != len(entries) {
		t.Error("a code has two entries for one kind")
	}
}

func TestRemediesQuoteNames(t *testing.T) {
	o := Object{Kind: Group, Vhost: "a b", Name: "it's; true", Stream: "s"}
	if got, want := o.arguments(), `'group/it'\''s; true' --stream s --vhost 'a b'`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestMessageNamesTheWorstFindings(t *testing.T) {
	queue := Object{Kind: Queue}
	o := Observations{Conditions: []Condition{
		{Code: QueueFull, Object: queue, Message: "short", Amount: 1},
		{Code: QueueFull, Object: queue, Message: "shortest"},
		{Code: QueueOverflowing, Object: queue, Message: "drops"},
		{Code: QueueFull, Object: queue, Message: "long", Amount: 9},
	}}
	j := Judgement{Request: Request{Checks: []string{"queues"}}}
	j.Findings = Judge(&o, new(History), nil, &j.Request, epoch)
	if c := j.Report(nil).Checks[0]; c.Message != "drops, long, short, and 1 more" || c.Harm != loss || len(c.Findings) != 4 {
		t.Errorf("got %+v", c)
	}
}
