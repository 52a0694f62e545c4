package backup

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/record"
	state "github.com/polylog-mq/polylog/internal/state/backup"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// The last part of every key is a list of numbers, each with 16 hexadecimal digits, joined by "-".
// So keys sort by their numbers, and a listing is enough to find a chain of log objects or to
// decide what to delete.

// timelinesFolder has an empty object for each timeline, so that a restore need not list the
// whole bucket to find them.
const timelinesFolder = "timelines/"

// timeline is the part of a bucket that one cluster writes to.
type timeline struct {
	bucket bucket.Bucket
	id     uint64
}

func keyOf(folder string, numbers ...uint64) string {
	parts := make([]string, len(numbers))
	for i, n := range numbers {
		parts[i] = fmt.Sprintf("%016x", n)
	}
	return folder + strings.Join(parts, "-")
}

func (t timeline) cutFolder() string   { return keyOf("", t.id) + "/cut/" }
func (t timeline) ownerFolder() string { return keyOf("", t.id) + "/owner/" }

func (t timeline) baseFolder(g record.ShardID) string {
	return fmt.Sprintf("%016x/base/%d/", t.id, g)
}

func (t timeline) logFolder(g record.ShardID) string {
	return fmt.Sprintf("%016x/log/%d/", t.id, g)
}

// baseKey returns the key of a base's object with the given number, from 0.
func (t timeline) baseKey(g record.ShardID, b *state.Base, object uint32) string {
	return keyOf(t.baseFolder(g), uint64(b.Index), b.ID, uint64(object))
}

// logObject holds consecutive entries. Two clusters that have started from the same data can
// write different entries with the same indexes, so each object has a random id and names its
// predecessor.
type logObject struct {
	first, last  record.Index
	id, previous uint64
}

func (t timeline) logKey(g record.ShardID, o logObject) string {
	return keyOf(t.logFolder(g), uint64(o.last), uint64(o.first), o.id, o.previous)
}

// logObjectOf returns the log object whose key has the given numbers.
func logObjectOf(n []uint64) logObject {
	return logObject{last: record.Index(n[0]), first: record.Index(n[1]), id: n[2], previous: n[3]}
}

// listedCut is what the key of a manifest says.
type listedCut struct {
	state.CutID
	time int64
}

func (t timeline) cutKey(c listedCut) string {
	return keyOf(t.cutFolder(), c.Sequence, uint64(c.time), c.Random)
}

// listCuts returns the timeline's cuts, oldest first.
func (t timeline) listCuts(ctx context.Context) (cuts []listedCut, err error) {
	err = t.list(ctx, t.cutFolder(), 3, func(_ bucket.Info, n []uint64) {
		cuts = append(cuts, listedCut{state.CutID{Sequence: n[0], Random: n[2]}, int64(n[1])})
	})
	return cuts, err
}

// list calls each for the folder's objects, in key order. It skips objects whose name does not
// consist of the given count of numbers.
func (t timeline) list(ctx context.Context, folder string, count int, each func(bucket.Info, []uint64)) error {
	return t.listWhile(ctx, folder, count, func(info bucket.Info, n []uint64) bool {
		each(info, n)
		return true
	})
}

// errListed ends a listing early.
var errListed = errors.New("enough objects were listed")

// listWhile is like list, but ends when each returns false. A busy group has tens of thousands of
// log objects, and most callers need only the oldest.
func (t timeline) listWhile(ctx context.Context, folder string, count int, each func(bucket.Info, []uint64) bool) error {
	err := t.bucket.List(ctx, folder, func(info bucket.Info) error {
		if numbers := parseKey(folder, info.Key); len(numbers) == count && !each(info, numbers) {
			return errListed
		}
		return nil
	})
	if err != nil && !errors.Is(err, errListed) {
		return fmt.Errorf("listing %s: %w", folder, err)
	}
	return nil
}

// parseKey is the inverse of keyOf. It returns nil for any other key.
func parseKey(folder, key string) (numbers []uint64) {
	for part := range strings.SplitSeq(strings.TrimPrefix(key, folder), "-") {
		n, err := strconv.ParseUint(part, 16, 64)
		if err != nil {
			return nil
		}
		numbers = append(numbers, n)
	}
	if keyOf(folder, numbers...) != key {
		return nil
	}
	return numbers
}

func (t timeline) put(ctx context.Context, key string, data []byte) error {
	if err := t.bucket.Put(ctx, key, data); err != nil {
		return fmt.Errorf("writing %s: %w", key, err)
	}
	return nil
}

func (t timeline) get(ctx context.Context, key string) ([]byte, error) {
	data, err := t.bucket.Get(ctx, key, 0, -1)
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", key, err)
	}
	return data, nil
}

func (t timeline) delete(ctx context.Context, key string) error {
	if err := t.bucket.Delete(ctx, key); err != nil {
		return fmt.Errorf("deleting %s: %w", key, err)
	}
	return nil
}
