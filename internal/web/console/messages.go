package console

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/browse"
	"github.com/polylog-mq/polylog/internal/ops/schemas"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// logRow is a row in the list of topics, queues and streams.
type logRow struct {
	Name, Kind string
	Parts      int
	Records    int64
	Size       int64
	In         float64 // records per second
	Unknown    bool    // a partition lies in a silent shard
	queue      *browse.Log
	history    *history
}

// Mirrored reports whether the log is a read-only mirror of another cluster's.
func (r *logRow) Mirrored() bool { return r.queue.IsMirror() }

// Spark returns a sparkline of the write rate. It is computed only for the rows shown.
func (r *logRow) Spark() (values string) {
	if r.queue.IsTopic() {
		r.history.drawTopic(r.queue.TopicID(), func(_ float32, t *trace) { values = t.spark(0) })
	} else {
		r.history.draw(r.queue.ID(), func(t *trace) { values = t.spark(queueIn) })
	}
	return values
}

// placesPage lists the topics, queues and streams.
type placesPage struct{ table[*logRow] }

// messagesPage shows the messages of one topic, queue or stream.
type messagesPage struct {
	logRow
	Headline, Rest         string
	From, At, Part         string
	Find                   string
	Numbers                []int32
	Rows                   []*message
	One                    *message
	Readers                []*groupTrack
	Groups                 []string
	Written                *chart
	Older                  string           // the cursor of the next page
	Search                 *apitypes.Search // set if the rows are the newest matches of a filter
	Follow                 bool
	Shell                  string
	MayWrite, MaySetSchema bool
	Schema                 schema.Definition
	Encodes                schemas.TopicSchemas
}

func messages(q *request) (*view, error) {
	name := q.FormValue("name")
	if name == "" {
		return places(q)
	}
	parts, err := q.logs().Open(access.Consume, name)
	if err != nil {
		return nil, err
	}
	if err := q.logs().RequireAnswer(q.Context(), parts...); err != nil {
		return nil, err
	}
	if err := q.logs().RenewBounds(q.Context(), parts); err != nil {
		return nil, err
	}
	p := &messagesPage{
		logRow:       *q.logRow(parts),
		From:         q.FormValue("from"),
		At:           q.FormValue("at"),
		Part:         q.FormValue("partition"),
		Find:         strings.TrimSpace(q.FormValue("find")),
		Follow:       q.FormValue("follow") != "",
		MayWrite:     q.mayWrite(name) == nil,
		MaySetSchema: q.all,
	}
	if p.Encodes, err = schemas.For(q.ops).OfTopic(name); err != nil {
		return nil, err
	}
	if s := p.Encodes.Attached; s != nil {
		p.Schema = s.Definition
	}
	p.describe(q, parts)
	if q.live {
		return &view{page: "messages", Title: name, Data: p}, nil
	}
	b, err := q.browsing(parts)
	if err != nil {
		return nil, err
	}
	if p.Find != "" && b.back {
		err = p.filter(q, b)
	} else {
		p.Rows, err = b.rows(q.Context())
	}
	if err != nil {
		return nil, err
	}
	if b.more {
		p.Older = b.next.String()
	}
	if err := p.choose(q, parts); err != nil {
		return nil, err
	}
	if err := q.ops.ReadGuard(name).Check(); err != nil {
		return nil, err
	}
	return &view{page: "messages", Title: name, Scripts: []string{"messages.js", "search.js"}, Data: p}, nil
}

// renewBounds prepares logRow for all topics and queues of the vhost. One that is created later shows no records.
func (q *request) renewBounds() error {
	q.findSilent()
	return q.logs().RenewAllBounds(q.Context(), q.silent)
}

// logRow describes a topic, given its partitions, or a queue. The caller has renewed their bounds.
func (q *request) logRow(parts []*browse.Log) *logRow {
	x := parts[0]
	r := &logRow{Name: x.Name(), Kind: x.Type(), Parts: len(parts), queue: x, history: q.c.history}
	r.Unknown = browse.Hidden(q.silent, parts...)
	for _, part := range parts {
		bounds := part.LastBounds()
		r.Size, r.Records = r.Size+bounds.Bytes, r.Records+int64(bounds.High-bounds.Start)
	}
	if x.IsTopic() {
		q.c.history.drawTopic(x.TopicID(), func(now float32, _ *trace) { r.In = float64(now) })
		return r
	}
	if !x.IsStream() {
		s := x.Counts()
		r.Records = s.Ready + s.Unacked
	}
	r.In, _ = q.c.history.queueRates(x.ID())
	return r
}

// places lists the topics, queues and streams of the vhost.
func places(q *request) (*view, error) {
	if err := q.renewBounds(); err != nil {
		return nil, err
	}
	var all []*logRow
	for _, x := range q.logs().ListQueues() {
		all = append(all, q.logRow([]*browse.Log{x}))
	}
	for _, parts := range q.topicLogs() {
		if !apitypes.IsInternalName(parts[0].Name()) {
			all = append(all, q.logRow(parts))
		}
	}
	p := &placesPage{arrange(q, all, columns[*logRow]{
		"name":    func(a, b *logRow) int { return compareNames(a.Name, b.Name) },
		"kind":    func(a, b *logRow) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), compareNames(a.Name, b.Name)) },
		"records": func(a, b *logRow) int { return cmp.Compare(a.Records, b.Records) },
		"size":    func(a, b *logRow) int { return cmp.Compare(a.Size, b.Size) },
		"in":      func(a, b *logRow) int { return cmp.Compare(a.In, b.In) },
	}, "name", func(r *logRow) string { return r.Name + " " + r.Kind })}
	return &view{page: "places", Title: "Messages", Data: p}, nil
}

// describe fills in the summary of the topic or queue.
func (p *messagesPage) describe(q *request, parts []*browse.Log) {
	for _, x := range parts {
		p.Numbers = append(p.Numbers, x.Number())
	}
	newest, word := newestOf(parts), "record"
	if p.Kind == "queue" {
		word = "message"
	}
	switch {
	case newest == 0 && p.Records > 0:
		p.Headline = fmt.Sprintf("The time of the newest %s is unknown.", word)
	case newest == 0 && slices.ContainsFunc(parts, wasWritten):
		p.Headline = fmt.Sprintf("It is empty: all its %ss have been removed.", word)
	case newest == 0:
		p.Headline = "No messages have been written."
	case p.In >= 1:
		p.Headline = fmt.Sprintf("Receiving %s %ss per second.", rate(p.In), word)
	case p.In*60 >= 1:
		p.Headline = fmt.Sprintf("Receiving %s %ss per minute.", rate(p.In*60), word)
	default:
		p.Headline = fmt.Sprintf("The newest %s arrived %s ago.", word, span(time.Since(time.UnixMilli(newest))))
	}
	var facts []string
	if p.Kind != "queue" {
		facts = append(facts, count(p.Parts, "partition"))
	}
	facts = append(facts, count(p.Records, word), display.Size(p.Size))
	p.Rest = strings.Join(facts, ", ") + "."
	for _, g := range q.c.history.groupsOf(q) {
		if slices.ContainsFunc(g.Parts, func(x *partTrack) bool { return x.Log.Topic().ID == p.queue.TopicID() }) {
			p.Readers = append(p.Readers, g)
		}
	}
	slices.SortFunc(p.Readers, func(a, b *groupTrack) int { return compareNames(a.String(), b.String()) })
	for _, g := range p.Readers {
		p.Groups = append(p.Groups, g.Name)
	}
	draw := func(t *trace, names ...string) {
		p.Written = t.chart("/s", names...)
		if p.Written != nil {
			p.Written.bars(96)
		}
	}
	if p.queue.IsTopic() {
		q.c.history.drawTopic(p.queue.TopicID(), func(_ float32, t *trace) { draw(t, "written") })
	} else {
		q.c.history.draw(p.queue.ID(), func(t *trace) { draw(t, "written") })
	}
}

// newestOf returns when the newest record was written, in ms; 0 if there is none.
func newestOf(parts []*browse.Log) (newest int64) {
	for _, x := range parts {
		newest = max(newest, x.LastWritten())
	}
	return newest
}

// wasWritten reports whether a partition has ever had a record.
func wasWritten(x *browse.Log) bool { return x.LastBounds().High > 0 }

// browsing parses the request's start position and filter.
func (q *request) browsing(parts []*browse.Log) (*browsing, error) {
	d := newDecoder(q.logs(), parts[0])
	match, err := d.parseFilter(q.FormValue("find"))
	if err != nil {
		return nil, wrong("%w", err)
	}
	b := &browsing{parts: parts, match: match, decoder: d, from: cursor{}}
	if text := q.FormValue("partition"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil || n < 0 || n >= len(parts) {
			return nil, wrong("there is no partition %s", text)
		}
		b.parts = parts[n : n+1]
	}
	switch where := q.FormValue("from"); where {
	case "":
		b.back = true
	case "start":
	case "offset":
		o, err := q.number("at", 0, 0, math.MaxInt64)
		if err != nil {
			return nil, err
		}
		for _, x := range b.parts {
			b.from[x.Number()] = record.Offset(o)
		}
	case "time":
		at, err := parseTime(q.FormValue("at"))
		if err != nil {
			return nil, err
		}
		for _, x := range b.parts {
			if b.from[x.Number()], err = x.OffsetAt(at); err != nil {
				return nil, err
			}
		}
	default:
		return nil, wrong("unknown start position %q", where)
	}
	if text := q.FormValue("next"); text != "" {
		b.from, err = parseCursor(text)
	}
	return b, err
}

// choose selects the message to show in full: the message that the URL names, or else the first
// row.
func (p *messagesPage) choose(q *request, parts []*browse.Log) error {
	id := q.FormValue("one")
	if id == "" && len(p.Rows) > 0 {
		id = p.Rows[0].ID()
	}
	n, o, _ := strings.Cut(id, "/")
	number, errN := strconv.Atoi(n)
	offset, errO := strconv.ParseInt(o, 10, 64)
	if errN != nil || errO != nil || number < 0 || number >= len(parts) {
		return nil //nolint:nilerr // there is none
	}
	rec, _, err := parts[number].One(q.Context(), record.Offset(offset))
	if err != nil || rec == nil {
		return err
	}
	p.One = newDecoder(q.logs(), parts[number]).apply(newMessage(parts[number], rec, true), rec)
	if p.Kind == "queue" {
		p.Shell = "polylog queue peek " + quoted(p.Name)
	} else {
		p.Shell = fmt.Sprintf("polylog consume %s -p %d -o %d -n 1", quoted(p.Name), number, offset)
	}
	return nil
}
