package console

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/groups"
)

// seekPlan previews the effect of resetting a group's offsets.
type seekPlan struct {
	To, Topic, Part, Time, Shift string
	Skipped, Repeated            int64
	Effect, Shell                string
	// Changes is set if any offset changes, even if no record is skipped or repeated.
	Changes bool
	// One is the offset change that the page illustrates.
	One *move
}

// move is the offset change of one partition, as group.js draws it.
type move struct {
	Topic        string
	Number       int32
	Start, End   int64
	From, Target int64
}

// plan resets a group's offsets as the request says or, in a dry run, only computes the effect.
func (q *request) plan(g *groupTrack, dryRun bool) (*seekPlan, error) {
	p, err := q.seekForm(g)
	if err != nil {
		return nil, err
	}
	seek, err := p.request(q)
	if err != nil {
		return nil, err
	}
	seek.DryRun = dryRun
	moves, err := groups.For(q.ops).SeekGroup(q.Context(), q.groupRef(), seek)
	if err != nil {
		return nil, err
	}
	for _, m := range moves {
		from := max(m.From, m.Start)
		p.Skipped += max(m.To-from, 0)
		p.Repeated += max(from-m.To, 0)
		p.Changes = p.Changes || m.To != m.From
		if p.One == nil || m.To != from && p.One.Target == p.One.From {
			p.One = &move{m.Topic, m.Partition, m.Start, m.End, from, m.To}
		}
	}
	p.describe(g)
	return p, nil
}

// seekForm returns a plan in which only the form fields are set. If the form asks to skip a
// record and names no partition, the partition in which the group hangs is selected.
func (q *request) seekForm(g *groupTrack) (*seekPlan, error) {
	p := &seekPlan{
		To:    q.FormValue("to"),
		Topic: q.FormValue("topic"),
		Part:  q.FormValue("part"),
		Time:  q.FormValue("time"),
		Shift: q.FormValue("shift"),
	}
	if p.To == "skip" && p.Part == "" {
		stuck := q.stuckPart(g)
		if stuck == nil {
			return nil, wrong("the group is not stuck at a record any more")
		}
		p.Topic, p.Part = stuck.Topic, strconv.Itoa(int(stuck.Number))
	}
	return p, nil
}

// request parses the plan's form fields.
func (p *seekPlan) request(q *request) (seek apitypes.Seek, err error) {
	seek.Topic = p.Topic
	if p.Part != "" {
		n, err := strconv.ParseInt(p.Part, 10, 32)
		if err != nil {
			return seek, wrong("%q is not a partition", p.Part)
		}
		seek.Partitions = []int32{int32(n)}
	}
	switch p.To {
	case "skip":
		seek.Shift = 1
	case "start", "end":
		seek.To = p.To
	case "shift":
		seek.Shift, err = q.number("shift", 0, math.MinInt64/2, math.MaxInt64/2)
	case "time":
		seek.To = p.To
		seek.Time, err = parseTime(p.Time)
	default:
		err = wrong("unknown reset target %q", p.To)
	}
	return seek, err
}

// parseTime parses a UTC time. Without a date it means today.
func parseTime(text string) (time.Time, error) {
	text = strings.TrimSuffix(strings.TrimSpace(text), " UTC")
	for _, form := range []string{
		"2006-01-02T15:04", "2006-01-02T15:04:05", "2006-01-02 15:04", "2006-01-02 15:04:05", time.RFC3339, time.RFC3339Nano, "2006-01-02",
	} {
		if t, err := time.Parse(form, text); err == nil {
			return t.UTC(), nil
		}
	}
	for _, form := range []string{"15:04", "15:04:05"} {
		if t, err := time.Parse(form, text); err == nil {
			y, m, d := time.Now().UTC().Date()
			return time.Date(y, m, d, t.Hour(), t.Minute(), t.Second(), 0, time.UTC), nil
		}
	}
	return time.Time{}, wrong("%q is not a time; write 14:30, or 2026-12-22 14:30, in UTC", text)
}

// describe says what the plan does, and how to do the same from a shell.
func (p *seekPlan) describe(g *groupTrack) {
	var effects []string
	if p.Skipped > 0 {
		effects = append(effects, count(p.Skipped, "record")+" will never be consumed by this group.")
	}
	if p.Repeated > 0 {
		effects = append(effects, count(p.Repeated, "record")+" will be consumed again.")
	}
	p.Effect = strings.Join(effects, " ")
	if effects == nil && p.Changes {
		p.Effect = "No record is skipped or repeated."
	} else if effects == nil {
		p.Effect = "Nothing changes: the group is already at that position."
	}
	shell := "polylog group seek " + quoted(g.Name)
	if g.Kind == ops.Redis {
		shell += " --stream " + quoted(g.StreamKey())
	}
	if g.Kind == ops.Redis && g.Tenant != ops.DefaultVhost {
		shell += " --vhost " + quoted(g.Tenant)
	}
	if p.Topic != "" {
		shell += " --topic " + quoted(p.Topic)
	}
	if p.Part != "" {
		shell += " --partition " + p.Part
	}
	switch p.To {
	case "start", "end":
		shell += " --to " + p.To
	case "time":
		if t, err := parseTime(p.Time); err == nil {
			shell += " --to @" + t.Format(time.RFC3339)
		}
	case "shift":
		shell += " --shift=" + p.Shift
	case "skip":
		shell += " --shift=1"
	}
	p.Shell = shell + " --dry-run"
}

// quoted quotes a word for a shell command line, if necessary.
func quoted(word string) string {
	if strings.Trim(word, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-/") == "" && word != "" {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// seek resets a group's offsets.
func seek(q *request) (*view, error) {
	g, err := q.group()
	if err != nil {
		return nil, err
	}
	p, err := q.plan(g, false)
	if err != nil {
		return nil, err
	}
	return q.doneWithGroup("The offsets of %s were reset. %s", g.Name, p.Effect)
}
