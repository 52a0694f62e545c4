package nexmark

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Output is the multiset of the rows that a job's rounds have produced: all records of a stream, or
// the final rows of a table. It maps each row, in canonical form, to its number of occurrences.
type Output map[string]int

const (
	// closingEvents is enough events to reach every partition of every topic.
	closingEvents = 2000
	// watermarkDelay is the time after which Flink, which sends watermarks every 200 ms, has sent one.
	watermarkDelay = 500 * time.Millisecond
)

// Output ends the rounds, and reads their results.
func (j *Job) Output(ctx context.Context) (Output, error) {
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	last := time.UnixMilli(j.rounds.now())
	if j.query.windowed {
		if _, err := j.step(ctx, newGenerator(last.Add(time.Hour), closingIDs), closingEvents, uncounted, uncounted); err != nil {
			return nil, err
		}
		time.Sleep(watermarkDelay)
	}
	to, err := j.settle(ctx)
	if err != nil {
		return nil, err
	}
	records, err := j.results(ctx, to)
	if err != nil {
		return nil, fmt.Errorf("read the results: %w", err)
	}
	if j.query.table {
		records = finalRows(records)
	}
	output := Output{}
	for _, r := range records {
		row := canonical(r.Value)
		if j.query.windowed { // omit the windows of the warm-up and of the closing events
			start, err := number(row, "starttime")
			if err != nil {
				return nil, err
			}
			if start < roundsStart.Add(-time.Minute).UnixMilli() || start > last.UnixMilli() {
				continue
			}
		}
		output[row]++
	}
	if len(output) == 0 {
		return nil, errors.New("the query has no results")
	}
	return output, nil
}

// consumer returns a client that reads the committed results from the given offsets on.
func (j *Job) consumer(from offsets, options ...kgo.Opt) (*kgo.Client, error) {
	starts := map[int32]kgo.Offset{}
	for p, offset := range from {
		starts[int32(p)] = kgo.NewOffset().At(offset)
	}
	return j.client(append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{j.topic("results"): starts}))...)
}

// results returns the committed results from the first round up to the given offsets.
func (j *Job) results(ctx context.Context, to offsets) (records []*kgo.Record, err error) {
	consumer, err := j.consumer(j.from, kgo.KeepControlRecords())
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	for at := j.from; at != to; {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		for r := range fetches.RecordsAll() {
			at[r.Partition] = min(r.Offset+1, to[r.Partition])
			if !r.Attrs.IsControl() {
				records = append(records, r)
			}
		}
	}
	return records, nil
}

// finalRows returns the last record of each key, unless that is a tombstone. Records without a key
// are all kept: an engine writes those for results that are final.
func finalRows(records []*kgo.Record) (rows []*kgo.Record) {
	seen := map[string]bool{}
	for _, r := range slices.Backward(records) {
		if r.Value != nil && (r.Key == nil || !seen[string(r.Key)]) {
			rows = append(rows, r)
		}
		seen[string(r.Key)] = true
	}
	return rows
}

// canonical returns the fields of a flat JSON object in a form that does not depend on their order,
// on the case of their names, or on zeros at the end of a fraction. Texts must have no commas.
func canonical(object []byte) string {
	fields := strings.Split(strings.Trim(string(object), "{}"), ",")
	for i, field := range fields {
		name, value, _ := strings.Cut(field, ":")
		if !strings.HasPrefix(value, `"`) && strings.Contains(value, ".") {
			value = strings.TrimSuffix(strings.TrimRight(value, "0"), ".")
		}
		fields[i] = strings.ToLower(strings.Trim(name, `"`)) + "=" + value
	}
	slices.Sort(fields)
	return strings.Join(fields, ",")
}

// number returns an integer field of a row in canonical form.
func number(row, name string) (int64, error) {
	for field := range strings.SplitSeq(row, ",") {
		if value, ok := strings.CutPrefix(field, name+"="); ok {
			return strconv.ParseInt(value, 10, 64)
		}
	}
	return 0, fmt.Errorf("the result %s has no %s", row, name)
}

// Compare returns an error if the outputs of two engines, whose names are given, differ.
func (o Output) Compare(name string, other Output, otherName string) error {
	return errors.Join(o.surplus(name, other, otherName), other.surplus(otherName, o, name))
}

func (o Output) surplus(name string, other Output, otherName string) error {
	var total, extra int
	var example string
	for row, n := range o {
		total += n
		if n > other[row] {
			extra += n - other[row]
			if example == "" || row < example {
				example = row
			}
		}
	}
	if extra == 0 {
		return nil
	}
	return fmt.Errorf("%d of the %d rows of %s are missing from the output of %s, such as %s", extra, total, name, otherName, example)
}
