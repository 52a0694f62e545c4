package health

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// Request says what a caller asks. The zero value asks for all checks, with the limits of the rules.
type Request struct {
	// Checks names the checks that are wanted. A caller that names a check waits for it to pass, so a group that is
	// catching up then fails lag.
	Checks []string
	// MaxLag, if not nil, is the limit of every object, and lifts the mutes of ReaderBehind.
	MaxLag *time.Duration
	// MaxDeadLetters is how many dead letters an object may hold.
	MaxDeadLetters int64
}

// Wants reports whether the request includes a check.
func (r *Request) Wants(check string) bool {
	return len(r.Checks) == 0 || slices.Contains(r.Checks, check)
}

// judge is the state of one call of Judge.
type judge struct {
	*Request
	history *History
	rules   ruleSet
	now     time.Time
	found   []Finding
}

// Judge returns the findings of the requested checks, the worst first, and adds the observations to the history. now
// is the time at which their collection began. The findings share memory with the observations and the rules.
func Judge(o *Observations, h *History, rules []Rule, asked *Request, now time.Time) []Finding {
	j := &judge{Request: asked, history: h, rules: newRuleSet(rules, now), now: now}
	h.begin(now)
	for i := range o.Conditions {
		j.condition(&o.Conditions[i])
	}
	for i := range o.Delays {
		if d := &o.Delays[i]; d.For >= j.limit(d.Object) {
			j.condition(&d.Condition)
		}
	}
	for i := range o.Stalls {
		j.stall(&o.Stalls[i])
	}
	for i := range o.Losses {
		j.loss(&o.Losses[i])
	}
	for i := range o.Removals {
		j.removals(&o.Removals[i])
	}
	j.deletions(o)
	j.readers(o.Readers)
	for i := range o.DeadLetters {
		j.deadLetters(&o.DeadLetters[i])
	}
	for i := range o.Unroutable {
		j.unroutable(&o.Unroutable[i])
	}
	h.end(o, now)
	j.mute()
	j.found = slices.DeleteFunc(j.found, func(f Finding) bool { return !asked.Wants(f.Check) })
	slices.SortFunc(j.found, compareFindings)
	return j.found
}

// add adds a finding with the catalogue's severity. The result is valid until the next call.
func (j *judge) add(c *Condition, start time.Time) *Finding {
	e := entryOf(c.Code, c.Object.Kind)
	f := Finding{
		Code: c.Code, Object: c.Object, Check: cmp.Or(c.Check, e.Check), Scope: e.Scope(), Severity: e.Severity, Harm: e.Harm,
		Start: start, Message: c.Message, Redacted: c.Redacted, Cause: c.Cause, Evidence: c.Evidence, Remedy: e.Remedy, Amount: c.Amount,
	}
	if f.Check == "" {
		f.Check = c.Object.Name
	}
	switch {
	case c.Code == ReaderBehind:
		f.Remedy = ReaderCauses[rankOf(c.Cause)].Remedy
	case c.Code == MessagesLost && c.Object.Stream != "":
		f.Remedy = trimRemedy
	}
	f.advise(f.Remedy)
	if f.Severity == Note && j.expected(c.Object) {
		f.Severity = Warning
	}
	j.found = append(j.found, f)
	return &j.found[len(j.found)-1]
}

// lower makes a finding a note, unless a rule expects more of its object.
func (j *judge) lower(f *Finding) {
	if !j.expected(f.Object) {
		f.Severity = Note
	}
}

func (j *judge) expected(o Object) bool { return j.rules.expectation(o) != nil }

func (j *judge) exempt(o Object, u Use) bool { return u.exempt() && !j.expected(o) }

// limit returns how long the messages of an object may wait.
func (j *judge) limit(o Object) time.Duration {
	if j.MaxLag != nil {
		return *j.MaxLag
	}
	return j.rules.limit(o)
}

func (j *judge) condition(c *Condition) {
	if !j.exempt(c.Object, c.Use) {
		j.add(c, extend(j.history.conditions, c.key(), 0, j.now))
	}
}

func (j *judge) stall(s *Stall) {
	began := extend(j.history.stalls, s.key(), s.Position, j.now)
	if lasted := j.now.Sub(began); lasted > 0 && lasted >= j.limit(s.Object) {
		j.add(&s.Condition, began).Message = strings.Replace(s.Message, Lasting, span(lasted), 1)
	}
}

// mute applies the mutes. A temporary one does not hold while its object has a problem of worse harm that has begun
// since, and that nobody has muted.
func (j *judge) mute() {
	temporary := map[Object][]*Finding{}
	for i := range j.found {
		f := &j.found[i]
		if f.Severity != Warning || f.Code == ReaderBehind && j.MaxLag != nil {
			continue
		}
		f.Mute = j.rules.mute(f.Code, f.Object)
		if f.Mute != nil && f.Mute.Temporary() {
			temporary[f.Object] = append(temporary[f.Object], f)
		}
	}
	var ended []*Finding
	for i := range j.found {
		worse := &j.found[i]
		for _, f := range temporary[worse.Object] {
			if worse.Alerts() && worse.Harm.Compare(f.Harm) > 0 && worse.Start.After(f.Mute.Since) {
				ended = append(ended, f)
			}
		}
	}
	for _, f := range ended {
		f.Mute = nil
	}
}

// span formats a duration for a message.
func span(d time.Duration) string { return d.Round(time.Second).String() }

// ago formats a past time, which another node's clock may have put slightly ahead.
func (j *judge) ago(at time.Time) string { return span(max(j.now.Sub(at), 0)) + " ago" }

// defaultLimit applies to an object without a rule.
const defaultLimit = apitypes.DefaultMaxLag
