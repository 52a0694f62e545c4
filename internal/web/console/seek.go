package console

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// seekPlan previews the effect of resetting a group's offsets.
type seekPlan struct {
	To, Topic, Part, Time, Shift string
	Moves                        []move
	Skipped, Repeated            int64
	Effect, Shell                string
	// One is the offset change that the page illustrates.
	One *move
}

// move is a plan's offset change for one partition.
type move struct {
	Topic        string
	Number       int32
	Start, End   int64
	From, Target int64
	log          *shard.Partition
}

// plan parses the requested position and computes the group's new offsets.
func (q *request) plan(g *groupTrack) (*seekPlan, error) {
	p := &seekPlan{To: q.FormValue("to"), Topic: q.FormValue("topic"), Part: q.FormValue("part"), Time: q.FormValue("time"), Shift: q.FormValue("shift")}
	if p.To == "skip" && p.Part == "" {
		stuck := g.stalled()
		if stuck == nil {
			return nil, wrong("the group is not stuck at a record any more")
		}
		p.Topic, p.Part = stuck.Topic, strconv.Itoa(int(stuck.Number))
	}
	for _, part := range g.Parts {
		if p.Topic != "" && part.Topic != p.Topic || p.Part != "" && p.Part != strconv.Itoa(int(part.Number)) {
			continue
		}
		if err := q.mayRead(part.Topic); err != nil {
			return nil, err
		}
		m := move{Topic: part.Topic, Number: part.Number, Start: part.Start, End: part.End, From: part.At, log: part.Log}
		var err error
		if m.Target, err = p.target(q, part); err != nil {
			return nil, err
		}
		m.Target = min(max(m.Target, m.Start), m.End)
		p.Moves = append(p.Moves, m)
		from := max(m.From, m.Start)
		p.Skipped += max(m.Target-from, 0)
		p.Repeated += max(from-m.Target, 0)
	}
	if len(p.Moves) == 0 {
		return nil, wrong("the group has no committed offsets for that selection")
	}
	for i := range p.Moves {
		if m := &p.Moves[i]; p.One == nil || m.Target != m.From && p.One.Target == p.One.From {
			p.One = m
		}
	}
	p.describe(g)
	return p, nil
}

// target returns a partition's new offset.
func (p *seekPlan) target(q *request, part *partTrack) (int64, error) {
	switch p.To {
	case "skip":
		return part.At + 1, nil
	case "start":
		return part.Start, nil
	case "end":
		return part.End, nil
	case "shift":
		n, err := q.number("shift", 0, math.MinInt64/2, math.MaxInt64/2)
		return part.At + n, err
	case "time":
		at, err := parseTime(p.Time)
		if err != nil {
			return 0, err
		}
		found, err := part.Log.OffsetForTime(at.UnixMilli(), part.Log.HighWatermark())
		if err != nil {
			return 0, fmt.Errorf("looking for the time in %s: %w", part.Name(), err)
		}
		if found.Offset < 0 {
			return part.End, nil
		}
		return int64(found.Offset), nil
	}
	return 0, wrong("unknown reset target %q", p.To)
}

// parseTime parses a UTC time. Without a date it means today.
func parseTime(text string) (time.Time, error) {
	text = strings.TrimSuffix(strings.TrimSpace(text), " UTC")
	for _, form := range []string{"2006-01-02T15:04", "2006-01-02T15:04:05", "2006-01-02 15:04", "2006-01-02 15:04:05", time.RFC3339, time.RFC3339Nano, "2006-01-02"} {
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
	if effects == nil {
		p.Effect = "Nothing changes: the group is already at that position."
	}
	if g.Archived > 0 && effects != nil {
		p.Effect += " Archived records of the affected partitions can no longer be redriven."
	}
	if g.Kind != ops.Kafka {
		return
	}
	shell := "polylog group seek " + quoted(g.Name)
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
	p, err := q.plan(g)
	switch {
	case err != nil:
	case g.InUse():
		err = wrong("%s has %s: stop them first, or they would continue from their current offsets", g.Name, count(len(g.Members), "member"))
	case g.Kind == ops.Redis:
		err = q.moveCursor(g.Name, &p.Moves[0])
	case g.Kind == ops.Share:
		err = q.moveShares(g.Name, p.Moves)
	default:
		err = q.commit(g.Name, p.Moves)
	}
	if err != nil {
		return nil, err
	}
	return q.done("group", []string{"name", g.Name, "stream", g.Stream}, "The offsets of %s were reset. %s", g.Name, p.Effect)
}

// commit sets the committed offsets of a Kafka group.
func (q *request) commit(name string, moves []move) error {
	commit := &group.Commit{Group: name, Generation: -1, Retention: -1}
	for _, m := range moves {
		if n := len(commit.Topics); n == 0 || commit.Topics[n-1].Name != m.Topic {
			commit.Topics = append(commit.Topics, group.CommitTopic{Topic: m.log.Topic().ID, Name: m.Topic})
		}
		t := &commit.Topics[len(commit.Topics)-1]
		t.Partitions = append(t.Partitions, group.CommitPartition{Partition: m.Number, Offset: record.Offset(m.Target), Epoch: -1})
	}
	return wait(q, func(done func(error)) { q.b.Groups.ResetOffsets(commit, done) })
}

// moveShares sets the start offsets of a share group, one partition at a time.
func (q *request) moveShares(name string, moves []move) error {
	if err := wait(q, func(done func(error)) { q.b.Groups.CheckShareGroupEmpty(name, done) }); err != nil {
		return err
	}
	for _, m := range moves {
		if m.Target == m.From {
			continue
		}
		if err := wait(q, func(done func(error)) { q.b.ShareGroups.SetShareOffset(name, m.log, record.Offset(m.Target), done) }); err != nil {
			return fmt.Errorf("resetting the offset of %s/%d: %w", m.Topic, m.Number, err)
		}
	}
	return nil
}

// redriveGroup redelivers a share group's archived records.
func redriveGroup(q *request) (*view, error) {
	name := q.FormValue("name")
	n, err := await(q, func(done func(int64, error)) { q.b.ShareGroups.RedriveShares(name, done) })
	if err != nil {
		return nil, err
	}
	return q.done("group", []string{"name", name}, "%s will receive %s again.", name, count(n, "record"))
}

// moveCursor repositions a Redis group as XGROUP SETID does. The new id is just below the id of
// the first entry at or after the target offset, or the end of the stream if there is no such
// entry.
func (q *request) moveCursor(name string, m *move) error {
	c := &redisstream.Create{In: redisstream.In{Partition: m.log.ID(), Group: name}, Exists: true, End: true, At: redisstream.Position{Read: -1}}
	for from := record.Offset(m.Target); c.End && from < m.log.LastStable(); {
		var res shard.Result
		next, err := m.log.Entries(&res, from, m.log.LastStable(), maxPayload, func(id record.EntryID, r *record.Record) error {
			if id.Seq--; id.Seq == math.MaxUint64 {
				id.Time--
			}
			c.End, c.At.ID, c.At.Next = false, id, r.Offset
			return record.SkipRest
		})
		if res.Release(); err != nil {
			return fmt.Errorf("reading %s: %w", m.Topic, err)
		}
		from = max(next, from+1)
	}
	return q.changeCursor(m.log, c)
}

func (q *request) changeCursor(log *shard.Partition, c redisstream.Command) error {
	_, err := await(q, func(done func(any, error)) { q.b.RedisGroups.Propose(log, nil, c, done) })
	return err
}

// deleteGroup deletes a group with its offsets.
func deleteGroup(q *request) (*view, error) {
	g, err := q.group()
	switch {
	case err != nil:
	case g.Kind == ops.Redis:
		log := g.Positions[0].Log
		err = q.changeCursor(log, &redisstream.Destroy{In: redisstream.In{Partition: log.ID(), Group: g.Name}})
	default:
		err = wait(q, func(done func(error)) { q.b.DeleteGroup(g.Name, done) })
	}
	if err != nil {
		return nil, err
	}
	h := q.c.history
	h.mu.Lock()
	delete(h.groups, g.GroupID)
	h.mu.Unlock()
	return q.done("groups", nil, "The group %s was deleted.", g.Name)
}
