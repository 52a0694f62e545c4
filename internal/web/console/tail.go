package console

import (
	"bytes"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/record"
)

// tailPause is how often new messages are sent to a page that follows a topic.
const tailPause = 250 * time.Millisecond

// follow streams updates of a topic's page. In follow mode it sends new messages instead: every
// tailPause it sends the newest messages, at most pageRows of them.
func follow(q *request) {
	parts := q.b.QueuesOf(q.vhost, q.FormValue("name"))
	if len(parts) == 0 || q.FormValue("follow") == "" || q.mayRead(parts[0].Name()) != nil {
		q.c.repeat(q)
		return
	}
	b, err := q.browsing(parts)
	if err == nil {
		err = q.b.RenewBounds(q.Context(), partitionsOf(b.parts), shard.Recent)
	}
	if err != nil {
		q.fail(err)
		return
	}
	e := newEvents(q)
	next := cursor{}
	for _, x := range b.parts {
		bounds, _ := x.Partition().LastBounds()
		next[x.Partition().Number()] = bounds.Stable
	}
	newest := &browsing{parts: b.parts, match: b.match, decoder: b.decoder, back: true, from: next}
	if rows, err := newest.rows(q.Context()); err != nil || !q.sendRows(e, "newest", rows) {
		return // the rows include records written since the page was rendered
	}
	woken := make(chan struct{}, 1)
	w := q.b.NewWaiter(func() {
		select {
		case woken <- struct{}{}:
		default:
		}
	})
	defer w.Cancel()
	q.live = true
	var drawn time.Time
	for {
		if time.Since(drawn) >= tick {
			if drawn = time.Now(); !q.stillReads(parts[0].Name()) || !q.sendPage(e) {
				return
			}
		}
		rows, err := newer(q, b, next)
		if err != nil || len(rows) > 0 && (!q.stillReads(parts[0].Name()) || !q.sendRows(e, "rows", rows)) {
			return
		}
		var wanted []shard.Interest
		for _, x := range b.parts {
			wanted = append(wanted, shard.Interest{Partition: x.Partition(), Seen: next[x.Partition().Number()], Stable: true})
		}
		w.Wait(wanted, 1, tailPause)
		select {
		case <-q.Context().Done():
			return
		case <-woken:
		}
		w.Cancel()
		if !q.pause(tailPause) { // batches records that arrive together
			return
		}
	}
}

// stillReads reports whether the request's login is still valid, and whether its user may still
// read the topic.
func (q *request) stillReads(name string) bool {
	return q.stillLoggedIn() && q.mayRead(name) == nil
}

// newer returns the matching records at or after the given cursor, and advances that cursor.
func newer(q *request, b *browsing, next cursor) (rows []*message, err error) {
	for _, x := range b.parts {
		p := x.Partition()
		bounds, _ := p.LastBounds() // the waiter renews them
		end := bounds.Stable
		from := max(next[p.Number()], end-maxScan/record.Offset(len(b.parts)))
		err := inspect.Forward(q.Context(), x, from, end, func(rec *record.Record, _ int64) bool {
			if b.match(rec) {
				rows = append(rows, b.decoder.apply(newMessage(x, rec, false), rec))
			}
			return true
		})
		if err != nil {
			return nil, err
		}
		next[p.Number()] = end
	}
	return rows[max(len(rows)-pageRows, 0):], nil
}

func (q *request) sendPage(e events) bool {
	v, err := q.route.handle(q)
	if err != nil {
		return false
	}
	page, err := q.render(v)
	return err == nil && e.send("page", page)
}

// sendRows sends rendered table rows as a server-sent event. The event's name determines
// whether the browser replaces the table's rows or adds to them.
func (q *request) sendRows(e events, event string, rows []*message) bool {
	var b bytes.Buffer
	f := &frame{view: &view{Data: rows}, q: q}
	if err := templates()["messages"].ExecuteTemplate(&b, "rows", titled{f, "", rows}); err != nil {
		return false
	}
	return e.send(event, b.Bytes())
}
