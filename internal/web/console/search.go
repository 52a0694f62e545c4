package console

import (
	"cmp"
	"math"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/duration"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/ops/search"
)

// searchPage searches all topics, queues and streams of a vhost, or one of them.
type searchPage struct {
	Find, By, In, Since string
	Cold                bool
	// Search is nil until the user has said what to find.
	Search *apitypes.Search
	Rows   []*message
}

func searchView(q *request) (*view, error) {
	p := &searchPage{
		Find:  strings.TrimSpace(q.FormValue("find")),
		By:    q.FormValue("by"),
		In:    q.queueField("in"),
		Since: q.FormValue("since"),
		Cold:  q.FormValue("cold") != "",
	}
	v := &view{page: "search", Title: "Find a message", Scripts: []string{"search.js"}, Data: p}
	if p.Find == "" {
		return v, nil
	}
	f := search.Find{In: p.In, Cold: p.Cold}
	switch p.By {
	case "":
		f.Text = p.Find
	case "key":
		f.Key = p.Find
	case "id":
		f.ID = p.Find
	default:
		return nil, wrong("messages cannot be found by %q", p.By)
	}
	var err error
	if f.Since, err = duration.Parse(cmp.Or(p.Since, "0")); err != nil {
		return nil, wrong("%q is not a duration such as 1h", p.Since)
	}
	p.Search, p.Rows, err = q.findMessages(f)
	return v, err
}

// filter fills the page of one topic or queue with the newest matches of its filter.
func (p *messagesPage) filter(q *request, b *browsing) (err error) {
	f := search.Find{Query: inspect.Query{Text: p.Find}, In: p.Name}
	if p.Part != "" {
		f.Partition = new(b.parts[0].Number())
	}
	p.Search, p.Rows, err = q.findMessages(f)
	return err
}

// findMessages runs the part of a search that the parameter "cursor" names.
func (q *request) findMessages(f search.Find) (*apitypes.Search, []*message, error) {
	f.Max, f.Cursor = pageRows, q.FormValue("cursor")
	earlier, err := q.earlierOpaque()
	if err != nil {
		return nil, nil, err
	}
	found, err := search.For(q.ops).FindMessages(q.Context(), f)
	if err != nil {
		return nil, nil, err
	}
	found.Opaque.Add(earlier)
	rows := make([]*message, len(found.Matches))
	for i := range found.Matches {
		m := &found.Matches[i]
		rows[i] = &message{
			Vhost: q.vhost, Queue: m.Name, Partition: m.Partition, Offset: m.Offset, Time: m.Written, Size: m.Size, Null: m.Value == nil,
			Key: cmp.Or(shown(contentOf(m.Key), maxPreview), m.ID), Preview: preview(contentOf(m.Content())), Unread: !m.Read, State: m.StateText(),
		}
	}
	return found, rows, nil
}

// earlierOpaque returns the counts of a search's earlier parts, which the link "Continue" passes beside the cursor.
func (q *request) earlierOpaque() (o apitypes.Opaque, err error) {
	if q.FormValue("cursor") == "" {
		return o, nil
	}
	for name, n := range map[string]*int64{"binary": &o.Binary, "base64": &o.Base64, "too-large": &o.TooLarge} {
		if *n, err = q.number(name, 0, 0, math.MaxInt64/2); err != nil {
			return o, err
		}
	}
	return o, nil
}

func contentOf(b *apitypes.Bytes) []byte {
	if b == nil {
		return nil
	}
	return append([]byte(b.Text), b.Base64...)
}
