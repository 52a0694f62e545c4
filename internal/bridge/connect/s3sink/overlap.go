package s3sink

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

// This file keeps a batch from repeating offsets that the bucket has, under whatever names. A partition's
// batches follow each other, so the file with the highest offset in its name is from the last batch, and its
// tag says where that ends. Finding that file takes a listing of the topic's directory. The result holds for
// as long as only the task moves the position, so it is stored until a user changes the connector, or a node
// takes the task anew: only then can it have gone back in time, as with a snapshot of the node's disk.
//
// A sink of another cluster, or another program, can begin to write to the directory at any time. So the listing is
// repeated now and then, and a writer that finds the other's files stops.

// checked has 8 bytes for each directory in which a partition's files end at or before its position: a
// hash of the directory and of the task's cluster, recoveries, revision and epoch.
type checked []byte

// lastFile is the file of a partition with the highest offset in its name. key is "" if there is none.
type lastFile struct {
	key    string
	offset int64
}

// checkOverlap fails if the bucket has files of a partition that reach into its open batch, or that hold records
// which the partition has lost. If the files hold just what the batch would repeat, it returns their end, and
// otherwise 0.
func (r *run) checkOverlap(ctx context.Context, input int, own tag) (uploaded int64, _ error) {
	b, p, id := r.batches[input], &r.partitions[input], r.task.ID()
	// A user's change of the offset clears the state, so the change is in force until a check has passed.
	chosen := p.Chosen && len(r.checked[input]) == 0
	due := r.isRecheckDue(input)
	for _, directory := range b.topicDirectories() {
		mark := binary.BigEndian.AppendUint64(nil, xxhash.Sum64(fmt.Appendf(nil, "%x/%d/%d/%d/%s",
			id.Cluster, id.Recoveries, id.Revision, id.Epoch, directory)))
		passed := r.checked[input].has(mark)
		if passed && !due {
			continue
		}
		last, err := r.lastFiles(ctx, directory)
		if _, stray := errors.AsType[*strayFileError](err); stray {
			return 0, r.failUnlessDeposed(ctx, input, err)
		}
		found := ""
		if err == nil && last[input].key != "" {
			found, err = r.bucket.Tag(ctx, last[input].key)
		}
		if err != nil {
			return 0, retried(err)
		}
		reason := overlap(last[input], found, own)
		if passed && reason == "" {
			continue
		} else if passed {
			reason = "has appeared while the connector was running: a sink of another cluster, or another program, writes to the same directory. " +
				"Stop one of them, or give each its own topics.dir, and look for mixed or repeated records"
		} else if end, err := r.verifyUpload(ctx, input, last[input], found, own); err != nil {
			return 0, err
		} else if end > own.first && !chosen {
			return end, nil
		}
		if reason != "" {
			return 0, r.failUnlessDeposed(ctx, input, fmt.Errorf("partition %d of %q is at offset %d, but the file %q %s",
				p.Number, p.Topic, own.first, last[input].key, reason))
		}
		all := append(r.checked[input], mark...)
		r.checked[input] = all[max(len(all)-maxChecked*len(mark), 0):]
	}
	return 0, nil
}

// failUnlessDeposed returns an error about a file, or that of a commit. A deposed task sees its successor's files. It
// cannot commit, and so does not fail the connector.
func (r *run) failUnlessDeposed(ctx context.Context, input int, err error) error {
	r.store(input, nil)
	return cmp.Or(r.task.Commit(ctx), err)
}

// topicDirectories returns those of a batch's files. There are several if a transform renames the topic.
func (b *batch) topicDirectories() (all []string) {
	for _, f := range b.files {
		if directory := b.Layout.topicDirectory(f.key); !slices.Contains(all, directory) {
			all = append(all, directory)
		}
	}
	return all
}

// isRecheckDue returns true once for each partition after the listings have expired.
func (r *run) isRecheckDue(input int) bool {
	if now := r.task.Mono(); now >= r.listingsExpire {
		r.listingsExpire = now + listingTime
		clear(r.listings)
		for i := range r.recheck {
			r.recheck[i] = true
		}
	}
	due := r.recheck[input]
	r.recheck[input] = false
	return due
}

// verifyUpload compares the upload of a partition's last file with the log, if it is from this connector and this
// topic or its original. It returns the end of an upload that is verified and complete, and otherwise 0.
func (r *run) verifyUpload(ctx context.Context, input int, last lastFile, found string, own tag) (end int64, _ error) {
	other, tagged := parseTag(found)
	at := plugin.ParsePosition(other.end, other.evidence)
	if !tagged || at.Last.IsZero() || other.connector != own.connector || other.topic != own.topic && !r.partitions[input].Mirrored {
		return 0, nil
	}
	_, err := r.task.Verify(ctx, input, at)
	if rollback, lost := errors.AsType[*plugin.RollbackError](err); lost {
		return 0, fmt.Errorf("%w. Files such as %q cannot be replaced: change topics.dir, where the connector continues at offset %d unless you set it to %d",
			err, last.key, own.first, rollback.Resume.Offset)
	}
	if err != nil || last.offset < other.last {
		return 0, err
	}
	return other.end, nil
}

func (c checked) has(mark checked) bool {
	for other := range slices.Chunk(c, len(mark)) {
		if slices.Equal(other, mark) {
			return true
		}
	}
	return false
}

// overlap says why a batch must not follow a file that has the tag found, and what to do. It returns "" if
// the batch may follow.
func overlap(last lastFile, found string, own tag) string {
	other, tagged := parseTag(found)
	// The first file that is moved may start before the position, and those records would then be in no file.
	rewrite := fmt.Sprintf("move the partition's files from offset %d on away and set its offset to %[1]d", other.first)
	if own.first < other.first {
		rewrite = "choose an upload, move its files and all later ones of the partition away, and set the offset to the lowest one in their names"
	}
	switch {
	case last.key == "", tagged && other.end <= own.first, !tagged && last.offset < own.first:
		return ""
	case !tagged:
		return fmt.Sprintf("is from another program, and would be repeated: move the partition's files from offset %d on away and restart the connector, or change topics.dir", own.first)
	case other.topic != own.topic:
		return "is from another topic that had the same name: move the partition's files away and restart the connector, or change topics.dir"
	case other.connector != own.connector:
		return fmt.Sprintf("is from the connector %q, and would be repeated: change topics.dir, or %s", other.connector, rewrite)
	case last.offset < other.last: // continuing at the batch's end would lose the records of its other files
		return fmt.Sprintf("is from an upload that may be incomplete: move the partition's files from offset %d on away, and set its offset to %[1]d", other.first)
	}
	return fmt.Sprintf("is from an upload of the offsets %d to %d, which would be repeated: set the partition's offset to %d; or, to write records again, change topics.dir, or %s",
		other.first, other.end-1, other.end, rewrite)
}

// lastFiles returns the last file of each partition below a directory. Files that the run has added since
// it listed the directory are missing; they end before the partition's open batch. The error may be a *strayFileError.
func (r *run) lastFiles(ctx context.Context, directory string) ([]lastFile, error) {
	if last, listed := r.listings[directory]; listed {
		return last, nil
	}
	inputs := map[string]map[int64]int{} // by the topic's part of a name, and by partition
	for i, p := range r.partitions {
		topic := string(appendEscaped(nil, p.Topic))
		if inputs[topic] == nil {
			inputs[topic] = map[int64]int{}
		}
		inputs[topic][int64(p.Number)] = i
	}
	last, own, strays := make([]lastFile, len(r.partitions)), r.uploads[directory], make([]string, len(r.partitions))
	err := r.bucket.List(ctx, directory, func(key string) {
		r.listingsExpire += listingTimePerKey
		name := key[strings.LastIndexByte(key, '/')+1:]
		for topic, numbers := range inputs {
			partition, offset, ok := parseName(name, topic)
			i, read := numbers[partition]
			if !ok || !read {
				continue
			}
			if offset >= last[i].offset {
				last[i] = lastFile{key, offset}
			}
			if strays[i] == "" && own.lacks(key, i, offset) {
				strays[i] = key
			}
		}
	})
	if err == nil {
		err = r.checkStrays(ctx, own, strays)
	}
	if err != nil {
		return nil, err
	}
	delete(r.uploads, directory)
	if len(r.listings) == maxListings {
		clear(r.listings)
	}
	r.listings[directory] = last
	return last, nil
}

// parseName returns the numbers in the name of a topic's file, whatever its delimiter, padding and extension.
func parseName(name, topic string) (partition, offset int64, ok bool) {
	const digits = "0123456789"
	rest, ok := strings.CutPrefix(name, topic)
	length := strings.IndexAny(rest, digits)
	if !ok || length <= 0 {
		return 0, 0, false
	}
	delimiter := rest[:length]
	number := func() (int64, bool) {
		text, delimited := strings.CutPrefix(rest, delimiter)
		rest = strings.TrimLeft(text, digits)
		n, err := strconv.ParseInt(text[:len(text)-len(rest)], 10, 64)
		return n, delimited && err == nil
	}
	partition, hasPartition := number()
	offset, hasOffset := number()
	_, hasMore := number() // then the first number is part of another topic's name
	return partition, offset, hasPartition && hasOffset && !hasMore
}
