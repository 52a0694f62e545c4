package console

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/browse"
	"github.com/polylog-mq/polylog/internal/record"
)

// cause groups the dead letters that have the same source queue and the same reason, ignoring
// numbers and ids.
type cause struct {
	ID     string
	Target string // the dead-letter queue
	Queue  string // the source queue
	Why    string
	How    string
	Count  int
	First  int64 // first and last dead-letter time, in ms
	Last   int64
	times  []int64
}

// errorHeaders are the headers in which clients report why they rejected a message.
var errorHeaders = []string{
	"x-exception-message", "x-error-message", "x-error", "x-last-error", "error", "x-exception", // Spring AMQP, and common conventions
	"MT-Fault-Message", "NServiceBus.ExceptionInfo.Message", "rbs2-error-details",
	"kafka_dlt-exception-message", "springDeserializerExceptionValue", "__connect.errors.exception.message",
	"x-exception-stacktrace", "x-death-reason", "ErrorMessage",
	"x-opt-reason", "x-opt-error", // annotations of AMQP 1.0
}

// reasons maps the broker's dead-letter reasons to a sentence, a short label, and the end of a
// sentence that begins with "The message".
var reasons = map[string]struct{ why, how, summary string }{
	"rejected":       {"Rejected by a consumer, with no reason given", "rejected", "was rejected by a consumer"},
	"expired":        {"The message TTL expired", "expired", "expired"},
	"maxlen":         {"The queue was full", "exceeded the max length", "exceeded the max length of the queue"},
	"delivery_limit": {"Too many failed deliveries", "reached the delivery limit", "reached the delivery limit"},
}

// reasonOf returns why and how a record was dead-lettered. It prefers the consumer's own error
// message.
func reasonOf(rec *record.Record, history []apitypes.Hop) (why, how string) {
	if len(history) > 0 {
		known, ok := reasons[history[0].Reason]
		why, how = known.why, known.how
		if !ok {
			why, how = history[0].Reason, "dead-lettered"
		}
		if n := history[0].Count; n > 1 {
			how += fmt.Sprintf(", %d times", n)
		}
	}
	added := browse.AnnotationsOf(rec)
	for _, name := range errorHeaders {
		said, _ := rec.Headers.Get(name)
		if i := slices.IndexFunc(added, func(f browse.Field) bool { return f.Name == name }); i >= 0 {
			said = added[i].Value
		}
		if len(said) > 0 {
			first, _, _ := strings.Cut(strings.TrimSpace(withoutColours(shown(said, maxPreview))), "\n")
			return first, how
		}
	}
	return why, how
}

// deadLetteredAt returns when a record was dead-lettered, according to its headers and timestamp.
func deadLetteredAt(rec *record.Record, history []apitypes.Hop) time.Time {
	if len(history) > 0 && history[0].Count == 1 {
		return time.UnixMilli(history[0].Time)
	}
	return time.UnixMilli(max(rec.Timestamp, history[0].Time))
}

// variableParts matches the ids and numbers that differ between error messages with the same
// cause.
var variableParts = regexp.MustCompile(`[0-9a-fA-F]{8}-[0-9a-fA-F-]{27}|\b[0-9a-fA-F]{12,}\b|\d+`)

// dead is a dead letter.
type dead struct {
	message
	Died  int64 // when it was dead-lettered, in ms
	Why   string
	How   string
	From  string // the source queue
	Cause string
	Story []apitypes.Hop
}

// newDeadLetter describes a dead letter.
func newDeadLetter(q *browse.Log, rec *record.Record, died int64, whole bool) *dead {
	history := browse.PathOf(rec)
	d := &dead{message: *newMessage(q, rec, whole), Died: died, Story: history}
	d.Why, d.How = reasonOf(rec, history)
	if d.Why == "" {
		d.Why, d.How = "Published directly to the dead-letter queue", "sent by a client"
	}
	var reason string
	if len(history) > 0 {
		d.From, reason = history[0].Queue, history[0].Reason
	}
	d.Cause = causeID(q.Name(), d.From, reason, d.Why)
	return d
}

// past is an earlier event in a message's history.
type past struct {
	Time int64 // ms
	Text string
}

// History lists the dead-letter events before the latest one, oldest first.
func (d *dead) History() (all []past) {
	for i := len(d.Story) - 1; i > 0; i-- {
		s := d.Story[i]
		all = append(all, past{s.Time, fmt.Sprintf("Dead-lettered in %s: %s", s.Queue, strings.ReplaceAll(s.Reason, "_", " "))})
	}
	return all
}

func causeID(target, from, reason, why string) string {
	return fmt.Sprintf("%08x", hashOf(target+"\x00"+from+"\x00"+reason+"\x00"+variableParts.ReplaceAllString(why, "#")))
}

// scans caches the scan of each dead-letter queue until the queue changes.
type scans struct {
	mu    sync.Mutex
	found map[record.PartitionID]*scan
}

// scan is the result of reading the newest records of a dead-letter queue.
type scan struct {
	version [3]int64
	schemas <-chan struct{} // identifies the version of the parameters, which include the schemas
	causes  map[string]*cause
	newest  []*dead // the newest pageRows dead letters of each cause
	// scan.looked is the number of records read.
	looked int
}

// scan reads a dead-letter queue, or returns the cached result.
func (c *console) scan(ctx context.Context, o *browse.Operator, q *browse.Log) (*scan, error) {
	end, err := q.End()
	if err != nil {
		return nil, err
	}
	s := q.Counts()
	version := [3]int64{int64(end), s.Ready, s.Settled}
	c.scans.mu.Lock()
	old := c.scans.found[q.ID()]
	c.scans.mu.Unlock()
	schemas := o.WatchSchemas()
	if old != nil && old.version == version && old.schemas == schemas {
		return old, nil
	}
	x := &scan{version: version, schemas: schemas, causes: map[string]*cause{}}
	shown := map[string]int{}
	_, err = q.NewestFirst(ctx, end, maxScan, func(rec *record.Record, appended int64) bool {
		x.looked++
		d := newDeadLetter(q, rec, appended, false)
		why := x.causes[d.Cause]
		if why == nil {
			why = &cause{ID: d.Cause, Target: q.Name(), Queue: d.From, Why: d.Why, How: d.How, Last: d.Died}
			x.causes[d.Cause] = why
		}
		why.Count++
		why.First = d.Died
		why.times = append(why.times, d.Died)
		shown[d.Cause]++
		if shown[d.Cause] <= pageRows {
			newDecoder(o, q).apply(&d.message, rec)
			x.newest = append(x.newest, d)
		}
		return true
	})
	if err != nil {
		return nil, err
	}
	c.scans.mu.Lock()
	defer c.scans.mu.Unlock()
	if c.scans.found == nil || len(c.scans.found) > maxNotes {
		c.scans.found = map[record.PartitionID]*scan{}
	}
	c.scans.found[q.ID()] = x
	return x, nil
}

// Spark returns a sparkline of the cause's dead letters over the last three hours.
func (c *cause) Spark() string {
	const bars = 18
	var n [bars]int
	now := time.Now().UnixMilli()
	for _, at := range c.times {
		if i := bars - 1 - int((now-at)/(10*time.Minute).Milliseconds()); i >= 0 && i < bars {
			n[i]++
		}
	}
	return strings.Trim(strings.ReplaceAll(fmt.Sprint(n), " ", ","), "[]")
}

// sortCauses puts the most frequent first.
func sortCauses(all []*cause) {
	slices.SortFunc(all, func(a, b *cause) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(b.Last, a.Last), cmp.Compare(a.ID, b.ID))
	})
}

func hashOf(s string) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(s)) // never fails
	return h.Sum32()
}
