package s3sink

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// intent is what a task commits before it uploads a batch; see docs/format/connectors.md.
type intent struct {
	// End is the offset after the batch's last record. The batch begins at the committed position.
	End int64 `json:"end"`
	// Evidence is that of the position End, or empty if the last record is plugin.SinkRecord.Legacy.
	Evidence string `json:"evidence,omitempty"`
	// Clock is when the batch began, in Unix milliseconds.
	Clock  int64   `json:"clock"`
	Layout *layout `json:"layout"`
	// Names has, for each file, its fileID in 8 bytes and the offset in its name as a uvarint. That
	// record may be compacted away before a successor reads it.
	Names []byte `json:"names"`
}

// fileID identifies a file within its batch.
func fileID(directory []byte, t table) uint64 {
	return xxhash.Sum64(directory) ^ xxhash.Sum64String(t.columns)
}

// names yields each file's id with the offset in its name.
func (in *intent) names(yield func(id uint64, offset int64) bool) {
	for rest := in.Names; len(rest) > 8; {
		offset, n := binary.Uvarint(rest[8:])
		if !yield(binary.BigEndian.Uint64(rest), int64(offset)) {
			return
		}
		rest = rest[8+max(n, 1):]
	}
}

// firstOffset returns the offset in the name of a file, if the intent has the file.
func (in *intent) firstOffset(id uint64) (int64, bool) {
	for named, offset := range in.names {
		if named == id {
			return offset, true
		}
	}
	return 0, false
}

// batch holds the open files of a partition.
type batch struct {
	intent
	// committed means that the intent is from an earlier run, and so cannot change.
	committed bool
	// files are in the order of their first records.
	files []*file
	byID  map[uint64]*file
	// firstTime is the first record's time, and closes is when the clock closes the batch, or 0. Both
	// are in Unix milliseconds.
	firstTime, closes int64
	records, bytes    int64
	// last is the last record, or zero if that is plugin.SinkRecord.Legacy.
	last plugin.Fingerprint
}

type file struct {
	key     string
	table   table
	records int64
	spool   spool
}

// state is what a task stores for a partition.
type state struct {
	// Intent is nil between uploads.
	Intent  *intent `json:"intent,omitempty"`
	Checked checked `json:"checked,omitempty"`
}

// resume returns what an earlier run has stored for a partition: the empty batch of its unfinished
// intent or nil, and the checked directories.
func resume(p *plugin.Partition) (b *batch, _ checked, err error) {
	var s state
	if len(p.State) > 0 {
		err = json.Unmarshal(p.State, &s)
	}
	if err == nil && s.Intent != nil && s.Intent.End > p.Offset {
		b, err = &batch{intent: *s.Intent, committed: true, byID: map[uint64]*file{}}, s.Intent.Layout.prepare()
	}
	if err != nil {
		return nil, nil, fmt.Errorf("reading the unfinished upload of %q, partition %d: %w", p.Topic, p.Number, err)
	}
	return b, s.Checked, nil
}

// open adds a file that begins with the record at the given offset. It fails if a committed intent lacks
// the file: the record may then be in the bucket under another name.
func (b *batch) open(p *plugin.Partition, directory []byte, t table, offset int64, spoolDir string) (*file, error) {
	id := fileID(directory, t)
	if first, named := b.firstOffset(id); named {
		offset = first
	} else if b.committed {
		return nil, fmt.Errorf("a converter or transform has changed while offsets %d to %d of partition %d of %q were being uploaded: "+
			"restore it until the upload is complete, or stop the connector and set that partition's offset to %[1]d", p.Offset, b.End-1, p.Number, p.Topic)
	} else {
		b.Names = binary.AppendUvarint(binary.BigEndian.AppendUint64(b.Names, id), uint64(offset))
	}
	f := &file{key: b.Layout.key(string(directory), p, offset), table: t, spool: spool{dir: spoolDir}}
	b.files, b.byID[id] = append(b.files, f), f
	return f, nil
}

// tag is the part of an intent that each of its objects carries; see docs/format/connectors.md.
type tag struct {
	// topic is the topic's id in hexadecimal, and connector is percent-encoded.
	topic, connector string
	end, clock       int64
	// first and last are the offsets in the names of the batch's first and last file.
	first, last int64
	// evidence is the intent's.
	evidence string
}

const tagFormat = "%s %d %d %s %d %d"

func (t tag) String() string {
	text := fmt.Sprintf(tagFormat+" %s", t.topic, t.end, t.clock, t.connector, t.first, t.last, t.evidence)
	return strings.ReplaceAll(strings.TrimSpace(text), " ", "/")
}

// parseTag returns false for an object of another program.
func parseTag(text string) (t tag, ok bool) {
	_, err := fmt.Sscanf(strings.ReplaceAll(text, "/", " "), tagFormat, &t.topic, &t.end, &t.clock, &t.connector, &t.first, &t.last)
	if last := text[strings.LastIndexByte(text, '/')+1:]; strings.Contains(last, ":") {
		t.evidence = last
	}
	return t, err == nil
}

// tag returns the tag of the batch's objects.
func (in *intent) tag(connector string, p *plugin.Partition) tag {
	t := tag{
		topic:     fmt.Sprintf("%x", p.TopicID),
		connector: url.PathEscape(connector),
		end:       in.End,
		clock:     in.Clock,
		first:     in.End,
		evidence:  in.Evidence,
	}
	for _, offset := range in.names {
		t.first, t.last = min(t.first, offset), max(t.last, offset)
	}
	return t
}

// upload stores a file, unless an earlier attempt has stored it.
func (b *batch) upload(ctx context.Context, task plugin.SinkTask, to Bucket, tag string, f *file) error {
	found, err := to.Tag(ctx, f.key)
	if err != nil || found == tag {
		return retried(err)
	}
	if found != "" {
		return f.takenError()
	}
	content, format := &f.spool, &b.Layout.Format
	if format.encodes() {
		content = &spool{dir: f.spool.dir}
		defer content.discard()
		err := task.Encode(ctx, format.encoderBytes(f.spool.size), func() error {
			err := f.spool.read(func(rows *io.SectionReader) error { return format.encode(content, rows, f.table) })
			if err == nil && content.size >= unreservedBytes { // the reservation ends before the upload
				err = content.spill()
			}
			return err
		})
		if err != nil {
			return plugin.Temporary(err)
		}
	}
	err = content.read(func(r *io.SectionReader) error {
		return to.Upload(ctx, bucket.Upload{Key: f.key, Tag: tag, Content: r})
	})
	if errors.Is(err, bucket.ErrExists) { // the object has no tag, or another upload has been faster, perhaps of the same intent
		found, err = to.Tag(ctx, f.key)
		if err == nil && found != tag {
			return f.takenError()
		}
	}
	return retried(err)
}

func (f *file) takenError() error {
	return fmt.Errorf("the file %q is from another upload: give each connector its own topics.dir, or move the file away and restart the connector", f.key)
}

func (b *batch) discard() {
	for _, f := range b.files {
		f.spool.discard()
	}
}
