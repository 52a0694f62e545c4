package console

import (
	"bytes"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// tailPause is how often new messages are sent to a page that follows a topic.
const tailPause = 250 * time.Millisecond

// follow streams updates of a topic's page. In follow mode it sends new messages instead: every
// tailPause it sends the newest messages, at most pageRows of them.
func follow(q *request) {
	parts, err := q.logs().Open(access.Consume, q.FormValue("name"))
	if err != nil || q.FormValue("follow") == "" {
		q.c.repeat(q)
		return
	}
	b, err := q.browsing(parts)
	if err == nil {
		err = q.logs().RenewBounds(q.Context(), b.parts)
	}
	if err != nil {
		q.fail(err)
		return
	}
	e := newEvents(q)
	next := cursor{}
	for _, x := range b.parts {
		next[x.Number()] = x.LastBounds().Stable
	}
	reader := q.ops.ReadGuard(parts[0].Name())
	stillReads := func() bool { return q.stillLoggedIn() && reader.Check() == nil }
	newest := &browsing{parts: b.parts, match: b.match, decoder: b.decoder, back: true, from: next}
	if rows, err := newest.rows(q.Context()); err != nil || reader.Check() != nil || !q.sendRows(e, "newest", rows) {
		return // the rows include records written since the page was rendered
	}
	q.live = true
	var drawn time.Time
	for {
		if time.Since(drawn) >= tick {
			drawn = time.Now()
			if !stillReads() || !q.sendPage(e) {
				return
			}
		}
		rows, err := newer(q, b, next)
		if err != nil || len(rows) > 0 && (!stillReads() || !q.sendRows(e, "rows", rows)) {
			return
		}
		if q.logs().AwaitRecords(q.Context(), b.parts, next, tailPause) != nil {
			return
		}
		if !q.pause(tailPause) { // batches records that arrive together
			return
		}
	}
}

// newer returns the matching records at or after the given cursor, and advances that cursor.
func newer(q *request, b *browsing, next cursor) (rows []*message, err error) {
	for _, x := range b.parts {
		end := x.LastBounds().Stable // AwaitRecords renews them
		from := max(next[x.Number()], end-maxScan/record.Offset(len(b.parts)))
		err := x.Forward(q.Context(), from, end, func(rec *record.Record, _ int64) bool {
			if b.match(rec) {
				rows = append(rows, b.decoder.apply(newMessage(x, rec, false), rec))
			}
			return true
		})
		if err != nil {
			return nil, err
		}
		next[x.Number()] = end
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
