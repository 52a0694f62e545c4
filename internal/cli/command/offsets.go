package command

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/cli/kafkaclient"
	"github.com/polylog-mq/polylog/internal/lib/duration"
)

// OffsetHelp describes --offset.
const OffsetHelp = "start, end, N, +N (after the first), -N (before the end), @TIME, or FROM:TO of two of these"

// Place is one end of a range of offsets.
type Place struct {
	Kind byte // 's' start, 'e' end, '=' absolute, '+' after the start, '-' before the end, '@' time
	N    int64
}

// Span is a range of offsets. It has no upper bound if span.to is nil.
type Span struct {
	From Place
	To   *Place
}

// ParseSpan parses --offset. Times may contain colons, so every colon is tried as the
// separator.
func ParseSpan(text string, now time.Time) (Span, error) {
	if from, err := ParsePlace(text, now); err == nil {
		return Span{From: from}, nil
	}
	for i := range len(text) {
		if text[i] != ':' {
			continue
		}
		s := Span{From: Place{Kind: 's'}}
		var err error
		if text[:i] != "" {
			s.From, err = ParsePlace(text[:i], now)
		}
		if err == nil && text[i+1:] != "" {
			var to Place
			to, err = ParsePlace(text[i+1:], now)
			s.To = &to
		}
		if err == nil {
			return s, nil
		}
	}
	return Span{}, fmt.Errorf("--offset %q must be one of %s", text, OffsetHelp)
}

// ParsePlace parses one end of a range of offsets; see OffsetHelp.
func ParsePlace(text string, now time.Time) (Place, error) {
	switch {
	case text == "start":
		return Place{Kind: 's'}, nil
	case text == "end":
		return Place{Kind: 'e'}, nil
	case strings.HasPrefix(text, "@"):
		ms, err := parseTime(text[1:], now)
		return Place{'@', ms}, err
	case strings.HasPrefix(text, "+"), strings.HasPrefix(text, "-"):
		n, err := strconv.ParseUint(text[1:], 10, 63)
		return Place{text[0], int64(n)}, err
	}
	n, err := strconv.ParseUint(text, 10, 63)
	return Place{'=', int64(n)}, err
}

// parseTime reads milliseconds, a date, an RFC 3339 time, or a duration before
// now such as -1h.
func parseTime(text string, now time.Time) (int64, error) {
	if d, err := duration.Parse(text); err == nil && strings.HasPrefix(text, "-") {
		return now.Add(d).UnixMilli(), nil
	}
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil && ms >= 0 {
		return ms, nil
	}
	for _, layout := range []string{time.RFC3339Nano, "2006-01-02T15:04:05", "2006-01-02 15:04:05", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, text, time.Local); err == nil {
			return t.UnixMilli(), nil
		}
	}
	return 0, fmt.Errorf("%q is not a time", text)
}

// OffsetResolver converts places to offsets. It fetches the start and end offsets only once.
type OffsetResolver struct {
	client     *kafkaclient.Client
	topic      kafkaclient.Topic
	Start, End map[int32]int64
}

// NewOffsetResolver fetches the start and end offsets of a topic's partitions.
func NewOffsetResolver(ctx context.Context, c *kafkaclient.Client, t kafkaclient.Topic) (*OffsetResolver, error) {
	start, err := c.Offsets(ctx, t, kafkaclient.AtStart)
	if err != nil {
		return nil, err
	}
	end, err := c.Offsets(ctx, t, kafkaclient.AtEnd)
	return &OffsetResolver{c, t, start, end}, err
}

// Offsets resolves a place in every partition. Relative places are clamped to the partition's
// range.
func (r *OffsetResolver) Offsets(ctx context.Context, p Place) (map[int32]int64, error) {
	var at map[int32]int64
	if p.Kind == '@' {
		var err error
		if at, err = r.client.Offsets(ctx, r.topic, p.N); err != nil {
			return nil, err
		}
	}
	found := map[int32]int64{}
	for _, part := range r.topic.Partitions {
		n := part.Number
		start, end := r.Start[n], r.End[n]
		switch p.Kind {
		case 's':
			found[n] = start
		case 'e':
			found[n] = end
		case '=':
			found[n] = p.N
		case '+':
			found[n] = min(start+p.N, end)
		case '-':
			found[n] = max(end-p.N, start)
		case '@':
			found[n] = min(at[n], end)
		}
	}
	return found, nil
}

// PlanReading resolves the start and end offset of each partition to read.
func PlanReading(ctx context.Context, c *kafkaclient.Client, name string, only []int32, at Span) (kafkaclient.Reading, error) {
	var r kafkaclient.Reading
	topic, err := c.Topic(ctx, name, false, only...)
	if err == nil {
		topic, err = topic.Only(only)
	}
	if err != nil {
		return r, err
	}
	resolve, err := NewOffsetResolver(ctx, c, topic)
	if err != nil {
		return r, err
	}
	r.Topic = topic
	if r.From, err = resolve.Offsets(ctx, at.From); err != nil {
		return r, err
	}
	if at.To != nil {
		r.Until, err = resolve.Offsets(ctx, *at.To)
	}
	return r, err
}

// ReadRetained is like c.Read, but a partition starts at its log start offset if retention has
// deleted its first records since r.From was resolved. Deletions that overtake the reader after
// its first record of a partition still fail the read, because the output would have a gap.
func ReadRetained(ctx context.Context, c *kafkaclient.Client, r kafkaclient.Reading, fn func(*kafkaclient.Delivery) error) error {
	next := map[int32]int64{} // the offset after the last record delivered, by partition
	for {
		err := c.Read(ctx, r, func(d *kafkaclient.Delivery) error {
			next[d.Partition] = int64(d.Offset) + 1
			return fn(d)
		})
		if !errors.Is(err, kafkaclient.OffsetOutOfRange.Err()) {
			return err
		}
		starts, failed := c.Offsets(ctx, r.Topic, kafkaclient.AtStart)
		if failed != nil {
			return err
		}
		moved := false
		for n, from := range r.From {
			if offset, started := next[n]; started {
				r.From[n] = offset
			} else if starts[n] > from {
				r.From[n], moved = starts[n], true
			}
		}
		if !moved {
			return err
		}
	}
}
