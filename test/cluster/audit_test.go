package cluster

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// audit compares a topic with what a load has sent and was told: each number must appear once, in order, at its
// acknowledged offset, and nothing may follow. It ignores producer ids and epochs, which an application never sees.
// Only the client's own error could excuse a record, and a load fails at its first error, so nothing is excused.
type audit struct {
	// sent counts the numbers of each partition, and acked has their offsets.
	sent  int
	acked map[int32][]int64
	// read counts the records so far, and unread says that the last fetch ended below the high watermark.
	read   [partitions]int
	unread [partitions]bool
}

// take checks the next records.
func (a *audit) take(fetches kgo.Fetches) (wrong error) {
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		for _, r := range p.Records {
			wrong = cmp.Or(wrong, a.takeRecord(r))
			a.unread[r.Partition] = r.Offset+1 < p.HighWatermark
		}
	})
	return wrong
}

func (a *audit) takeRecord(r *kgo.Record) error {
	n, acked := a.read[r.Partition], a.acked[r.Partition]
	a.read[r.Partition]++
	switch {
	case n >= len(acked):
		return fmt.Errorf("partition %d has number %s at offset %d, after all acknowledged numbers", r.Partition, r.Value, r.Offset)
	case string(r.Value) != strconv.Itoa(n) || r.Offset != acked[n]:
		return fmt.Errorf("partition %d has number %s at offset %d; want number %d at offset %d", r.Partition, r.Value, r.Offset, n, acked[n])
	}
	return nil
}

// unfinished returns nil once every number has been read, and no partition has more records.
func (a *audit) unfinished() error {
	for p, read := range a.read {
		if read < a.sent {
			return fmt.Errorf("partition %d has only %d of %d numbers", p, read, a.sent)
		}
		if a.unread[p] {
			return fmt.Errorf("partition %d has more records than numbers", p)
		}
	}
	return nil
}

// Each partition was sent the numbers 0 to 2. The last one has the log of the case, in which a resent record has
// a new epoch. Every fetch returns one record.
func TestAudit(t *testing.T) {
	for name, c := range map[string]struct {
		log   string
		acked []int64
		want  string
	}{
		"each number once":            {"012", []int64{0, 1, 2}, ""},
		"the first batch is lost":     {"12", []int64{0, 0, 1}, "has number 1 at offset 0; want number 0"},
		"the last batch is lost":      {"01", []int64{0, 1, 2}, "only 2 of 3"},
		"a number has had no answer":  {"01", []int64{0, 1}, "only 2 of 3"},
		"a stored batch is resent":    {"0012", []int64{1, 2, 3}, "want number 0 at offset 1"},
		"a retry is stored afterward": {"0122", []int64{0, 1, 2}, "after all acknowledged numbers"},
	} {
		a := &audit{sent: 3, acked: map[int32][]int64{}}
		var fetches []kgo.Fetch
		for p := range int32(partitions) {
			log := "012"
			a.acked[p] = []int64{0, 1, 2}
			if p == partitions-1 {
				log, a.acked[p] = c.log, c.acked
			}
			for i := range len(log) {
				r := &kgo.Record{Partition: p, Offset: int64(i), Value: []byte{log[i]}, ProducerEpoch: int16(strings.Count(log[:i], log[i:i+1]))}
				fetched := kgo.FetchPartition{Partition: p, HighWatermark: int64(len(log)), Records: []*kgo.Record{r}}
				fetches = append(fetches, kgo.Fetch{Topics: []kgo.FetchTopic{{Partitions: []kgo.FetchPartition{fetched}}}})
			}
		}
		var err error
		for ; err == nil && a.unfinished() != nil && len(fetches) > 0; fetches = fetches[1:] {
			err = a.take(fetches[:1])
		}
		err = cmp.Or(err, a.unfinished())
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v; want %q", name, err, c.want)
		}
	}
}
