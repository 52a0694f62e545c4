package s3sink

import (
	"context"
	"encoding/binary"
	"encoding/json"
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

// firstOffset returns the offset in the name of a file, if the intent has the file.
func (in *intent) firstOffset(id uint64) (int64, bool) {
	for rest := in.Names; len(rest) > 8; {
		offset, n := binary.Uvarint(rest[8:])
		if binary.BigEndian.Uint64(rest) == id {
			return int64(offset), true
		}
		rest = rest[8+max(n, 1):]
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
}

type file struct {
	key     string
	table   table
	records int64
	spool   spool
}

// resumedBatch returns the empty batch of a partition's unfinished intent, or nil if there is none.
func resumedBatch(p *plugin.Partition) (*batch, error) {
	if len(p.State) == 0 {
		return nil, nil
	}
	b := &batch{intent: intent{Layout: new(layout)}, committed: true, byID: map[uint64]*file{}}
	err := json.Unmarshal(p.State, &b.intent)
	if err == nil && b.End <= p.Offset {
		return nil, nil
	}
	if err == nil {
		err = b.Layout.prepare()
	}
	if err != nil {
		return nil, fmt.Errorf("reading the unfinished upload of %q, partition %d: %w", p.Topic, p.Number, err)
	}
	return b, nil
}

// open adds a file that begins with the record at the given offset.
func (b *batch) open(p *plugin.Partition, directory []byte, t table, offset int64, spoolDir string) *file {
	id := fileID(directory, t)
	if first, named := b.firstOffset(id); named {
		offset = first
	} else {
		b.Names = binary.AppendUvarint(binary.BigEndian.AppendUint64(b.Names, id), uint64(offset))
	}
	f := &file{key: b.Layout.key(string(directory), p, offset), table: t, spool: spool{dir: spoolDir}}
	b.files, b.byID[id] = append(b.files, f), f
	return f
}

// The parts of an object's tag, which slashes separate.
const (
	tagTopic = iota
	tagEnd
	tagClock
	tagConnector
	tagParts
)

// conflict says what an object holds that the file with the given tag must not replace, or "". The same
// connector may write the same range again. An object without a tag is from the sink that this one has replaced.
func conflict(found string, own [tagParts]string) string {
	var other [tagParts]string
	copy(other[:], strings.Split(found, "/"))
	switch {
	case found == "":
	case other[tagTopic] != own[tagTopic]:
		return "records of another topic that had the same name"
	case other[tagConnector] != own[tagConnector]:
		return fmt.Sprintf("records that the connector %q has written", other[tagConnector])
	case other[tagEnd] != own[tagEnd]:
		return "another range of offsets, from before the connector's offsets were moved back"
	}
	return ""
}

// upload stores a file of a connector, unless an earlier attempt has stored it.
func (b *batch) upload(ctx context.Context, to Bucket, connector string, p *plugin.Partition, f *file) error {
	parts := [tagParts]string{
		tagTopic: fmt.Sprintf("%x", p.TopicID), tagEnd: fmt.Sprint(b.End), tagClock: fmt.Sprint(b.Clock), tagConnector: url.PathEscape(connector),
	}
	tag := strings.Join(parts[:], "/")
	found, err := to.Tag(ctx, f.key)
	if err != nil || found == tag {
		return retried(err)
	}
	if held := conflict(found, parts); held != "" {
		return fmt.Errorf("the file %q holds %s: move the earlier files away and restart the connector, or change topics.dir and reset the offsets", f.key, held)
	}
	content, format := &f.spool, &b.Layout.Format
	if format.encodes() {
		content = &spool{dir: f.spool.dir}
		defer content.discard()
		if err := f.spool.read(func(rows *io.SectionReader) error { return format.encode(content, rows, f.table) }); err != nil {
			return plugin.Temporary(err)
		}
	}
	return retried(content.read(func(r *io.SectionReader) error {
		return to.Upload(ctx, bucket.Upload{Key: f.key, Tag: tag, Content: r})
	}))
}

func (b *batch) discard() {
	for _, f := range b.files {
		f.spool.discard()
	}
}
