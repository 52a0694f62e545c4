package topics

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/redis/fields"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// entryPageBytes is the total size of entry fields, in bytes, after which StreamEntries stops.
// It is also the size of one read from the log.
const entryPageBytes = 1 << 20

// StreamEntries returns up to limit entries of a stream, starting at the id from, which may be "".
// It stops early after about 1 MiB, and changes nothing.
func (o *Operator) StreamEntries(ctx context.Context, key, from string, limit int) ([]apitypes.StreamEntry, error) {
	_, p, err := o.StreamLog(access.Consume, key)
	if err != nil {
		return nil, err
	}
	first, err := ParseEntryID(cmp.Or(from, "0"))
	if err != nil {
		return nil, err
	}
	if silent := ops.RefreshShards(ctx, o.broker); silent.Hides(p) {
		return nil, silent.Of(p).Err()
	}
	log, err := p.Log()
	if err != nil {
		return nil, err
	}
	start, err := log.FindID(first, log.LastStable())
	if err != nil {
		return nil, err
	}
	all, total := []apitypes.StreamEntry{}, 0
	err = ScanEntries(ctx, log, start, func(id record.EntryID, r *record.Record) bool {
		e := apitypes.StreamEntry{ID: FormatEntryID(id), Offset: int64(r.Offset), Fields: []apitypes.StreamField{}}
		for rest := fields.Unpack(nil, r); len(rest) >= 2; rest = rest[2:] {
			e.Fields = append(e.Fields, apitypes.StreamField{Name: fieldBytes(rest[0]), Value: fieldBytes(rest[1])})
			total += len(rest[0]) + len(rest[1])
		}
		all = append(all, e)
		return len(all) < limit && total < entryPageBytes
	})
	return all, err
}

// fieldBytes copies a field's name or value.
func fieldBytes(b []byte) apitypes.Bytes {
	if utf8.Valid(b) {
		return apitypes.Bytes{Text: string(b)}
	}
	return apitypes.Bytes{Base64: bytes.Clone(b)}
}

// StreamLog checks a permission, and returns the partition that a Redis key names. The key
// orders:{2} means partition 2 of orders, unless a stream has that whole name. Any other key
// means the first partition.
func (o *Operator) StreamLog(a access.Action, key string) (*shard.Topic, *shard.Partition, error) {
	name, number := key, uint64(0)
	if i := strings.LastIndex(key, ":{"); i > 0 && strings.HasSuffix(key, "}") && o.broker.Metadata.TopicOf(o.Tenant, key) == nil {
		if n, err := strconv.ParseUint(key[i+2:len(key)-1], 10, 31); err == nil {
			name, number = key[:i], n
		}
	}
	t, err := o.streamTopic(a, name)
	if err != nil {
		return nil, nil, err
	}
	if number >= uint64(len(t.Partitions)) {
		return nil, nil, ops.Errorf(ops.NotFound, "the stream '%s' has no partition %d", name, number)
	}
	return t, t.Partitions[number], nil
}

// ScanEntries calls visit for the entries from an offset on, until it returns false. The record is
// valid only during the call.
func ScanEntries(ctx context.Context, log *shard.Log, from record.Offset, visit func(record.EntryID, *record.Record) bool) error {
	for more, end := true, log.LastStable(); more; {
		from = max(from, log.LogStartOffset())
		if from >= end {
			return nil
		}
		var res shard.Result
		next, err := log.Entries(&res, from, end, entryPageBytes, func(id record.EntryID, r *record.Record) error {
			more = visit(id, r)
			if !more {
				return record.SkipRest
			}
			return nil
		})
		res.Release()
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return fmt.Errorf("reading the entry at offset %d: %w", from, err)
		}
		from = max(next, from+1)
	}
	return nil
}

// entryIDRange returns the id of a partition's oldest entry and that of the last entry added. Each
// is "" if there is no such entry.
func entryIDRange(ctx context.Context, b *broker.Broker, p *shard.Partition) (first, last string, err error) {
	ends, err := ops.InspectStream(ctx, b, p, redisgroups.Selection{})
	if errors.Is(err, redisstream.ErrUnknown) {
		err = broker.ErrUnknownPartition
	}
	if err != nil || ends.LastID == (record.EntryID{}) {
		return "", "", err
	}
	log, err := p.Log()
	if err != nil {
		return "", "", err
	}
	err = ScanEntries(ctx, log, 0, func(id record.EntryID, _ *record.Record) bool {
		first = FormatEntryID(id)
		return false
	})
	return first, FormatEntryID(ends.LastID), err
}

// FormatEntryID returns MILLISECONDS-SEQUENCE.
func FormatEntryID(id record.EntryID) string { return fmt.Sprintf("%d-%d", uint64(id.Time), id.Seq) }

// ParseEntryID parses MILLISECONDS-SEQUENCE. A missing sequence is 0.
func ParseEntryID(text string) (record.EntryID, error) {
	msText, seqText, hasSeq := strings.Cut(text, "-")
	ms, err := strconv.ParseUint(msText, 10, 64)
	id := record.EntryID{Time: record.LogTime(ms)}
	if hasSeq && err == nil {
		id.Seq, err = strconv.ParseUint(seqText, 10, 64)
	}
	if err != nil {
		return id, ops.Errorf(ops.Invalid, "%q is not an entry id such as 1767225600000-0", text)
	}
	return id, nil
}
