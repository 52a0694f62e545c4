package console

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/browse"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// deadPage is the page of dead letters.
type deadPage struct {
	Total      int64
	Queues     int // queues that hold dead letters
	Of         int // all dead-letter queues
	Causes     []*cause
	Chosen     *cause
	Rows       []*dead
	One        *dead
	Readers    int64 // consumers of the chosen cause's source queue
	Find       string
	Looked     int // records scanned, if the scan was partial
	Operations []operationView
	Missing    rpc.Missing // the nodes whose operations are unknown
	To         []string    // the possible redrive destinations
	Fresh      int
	Denied     bool
	Limits     []string      // the queues that remove dead letters by themselves, each with its limit
	Shares     []*groupTrack // share groups that have dead letters
}

// mayLook returns nil if the user may see a queue in the request's vhost.
func (q *request) mayLook(name string) error { return q.may(access.Describe, access.Topic, name) }

// mayRead returns nil if the user may read a queue's messages.
func (q *request) mayRead(name string) error { return q.may(access.Consume, access.Topic, name) }

func deadLetters(q *request) (*view, error) {
	p := &deadPage{Find: strings.TrimSpace(q.FormValue("find")), Shares: q.c.history.shareDeadLetters(q)}
	p.Operations, p.Missing = q.operationViews()
	q.findSilent()
	var newest []*dead
	for _, t := range q.c.history.targets(q) {
		p.Of++
		ready := t.queue.Counts().Ready
		if ready == 0 || browse.Hidden(q.silent, t.queue) {
			continue
		}
		if q.mayRead(t.queue.Name()) != nil {
			p.Denied = true
			continue
		}
		x, err := q.c.scan(q.Context(), q.logs(), t.queue)
		if ops.KindOf(err) == ops.NotFound {
			continue // the queue was just deleted
		} else if err != nil {
			return nil, err
		}
		p.Total += ready
		p.Queues++
		if limit := keptFor(t.queue); limit != "" {
			p.Limits = append(p.Limits, t.queue.Name()+" keeps them "+limit)
		}
		if int64(x.looked) < ready {
			p.Looked += x.looked
		}
		for _, why := range x.causes {
			p.Causes = append(p.Causes, why)
		}
		newest = append(newest, x.newest...)
	}
	if err := q.confirmEmpty(p.Total == 0); err != nil {
		return nil, err
	}
	sortCauses(p.Causes)
	if len(p.Causes) > 0 {
		if err := p.choose(q, newest); err != nil {
			return nil, err
		}
	}
	return &view{page: "dead-letters", Title: "Dead letters", Scripts: []string{"dead-letters.js"}, Data: p}, nil
}

// choose fills in the messages of the chosen cause, and the chosen message.
func (p *deadPage) choose(q *request, newest []*dead) error {
	p.Chosen = p.Causes[0]
	if i := slices.IndexFunc(p.Causes, func(c *cause) bool { return c.ID == q.FormValue("cause") }); i >= 0 {
		p.Chosen = p.Causes[i]
	}
	target, err := q.logs().OpenQueue(access.Consume, p.Chosen.Target)
	if err != nil {
		return nil //nolint:nilerr // the queue was deleted, or the right to read it revoked, since the scan
	}
	if p.Find == "" {
		for _, d := range newest {
			if d.Cause == p.Chosen.ID {
				p.Rows = append(p.Rows, d)
			}
		}
	} else if err := p.search(q, target); err != nil {
		return err
	}
	p.Readers = q.logs().SourceConsumers(target, p.Chosen.Queue)
	if source, found := q.logs().Lookup(p.Chosen.Queue); found {
		p.To = []string{source.Name}
	}
	at := q.FormValue("at")
	if at == "" && len(p.Rows) > 0 {
		at = strconv.FormatInt(p.Rows[0].Offset, 10)
	}
	o, err := strconv.ParseInt(at, 10, 64)
	if err != nil {
		return nil //nolint:nilerr // nothing is chosen
	}
	rec, appended, err := target.One(q.Context(), record.Offset(o))
	if rec != nil {
		p.One = newDeadLetter(target, rec, appended, true)
		newDecoder(q.logs(), target).apply(&p.One.message, rec)
	}
	return err
}

// search looks for messages of the chosen cause that match the text, among the newest maxScan. The page links
// to the search that continues to the end.
func (p *deadPage) search(q *request, target *browse.Log) error {
	match, err := newDecoder(q.logs(), target).parseFilter(p.Find)
	if err != nil {
		return wrong("%w", err)
	}
	_, err = target.NewestFirst(q.Context(), math.MaxInt64, maxScan, func(rec *record.Record, appended int64) bool {
		if d := newDeadLetter(target, rec, appended, false); d.Cause == p.Chosen.ID && match(rec) {
			newDecoder(q.logs(), target).apply(&d.message, rec)
			p.Rows = append(p.Rows, d)
		}
		return len(p.Rows) < pageRows
	})
	return err
}

// Since formats the time range of a cause's dead letters.
func (c *cause) Since() string {
	first, last := when(c.First), when(c.Last)
	switch {
	case time.Since(time.UnixMilli(c.Last)) < time.Minute && c.Count > 1:
		return first + " to now"
	case first == last:
		return first
	}
	return first + " to " + last
}
