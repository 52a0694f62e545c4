package pgcdc

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// position is how far a connector has come. docs/format/postgres.md describes its encoding.
type position struct {
	// system identifies the database cluster. It is 0 if a user has set the offsets of a new connector;
	// the tables that are published then count as known.
	system uint64
	// lsn is where the stream continues: every transaction that commits before it is done. If a user's
	// offset lacks it, it is 0, and the stream continues where the slot is.
	lsn LSN
	// lastCommit is the end of the last transaction that was received. Events show it.
	lastCommit LSN
	open       openTransaction
	// tables has the captured tables, each followed by its partitions, and then those that are gone.
	tables []tracked
	// publication is a hash of Publication.Version, and horizon is Publication.Horizon, as of those entries.
	publication uint64
	horizon     uint32
	// streamedFrom is 0, or a transaction id after horizon before which the stream may lack a transaction's changes.
	streamedFrom uint32
	// routedBefore is the end of the latest snapshot that has marked a table as routed.
	routedBefore LSN
	losses       losses
	history      history
	// choice is connector.choice as of the last start.
	choice uint64
	// snapshotTime is the timestamp of the records of a snapshot in progress, in ms since 1970, or 0.
	snapshotTime int64
	// after is the last key of a snapshot in progress, and reading the fingerprint of its table and key.
	reading    uint64
	readingOID uint32
	after      []string
	// feeds has the feeds that need no snapshot. It is replaced, and never changed in place.
	feeds []followedFeed
}

// isBlank reports whether the connector starts anew. Its position then has nothing, or only losses.
func (p *position) isBlank() bool { return p.system == 0 && p.lsn == 0 && p.open.change == 0 }

func (p *position) stopReading() { p.reading, p.readingOID, p.after = 0, 0, p.after[:0] }

// openTransaction is the transaction after position.lsn, of which some changes are done.
type openTransaction struct {
	// commit identifies the transaction, and count is the number of its changes that are done, filtered or not.
	commit LSN
	count  uint64
	// The other fields say the same in Debezium's terms, and count only if commit is 0: the changes of xid
	// before the LSN change are done, and so are the first atChange that have this LSN.
	xid      uint32
	change   LSN
	atChange uint64
}

const (
	positionVersion = 1
	// feedsVersion is the first byte of a position that has feeds.
	feedsVersion  = 2
	maxKeyColumns = 32
)

// fingerprint identifies what a snapshot reads, and in which order.
func fingerprint(t Table, key []string) uint64 {
	return xxhash.Sum64(fmt.Appendf(nil, "%d %d %q %q %q", t.OID, t.Partition, t.Schema, t.Name, key))
}

func (p *position) append(dst []byte) []byte {
	dst = append(appendFeeds(dst, p.feeds), positionVersion)
	o := &p.open
	for _, n := range [...]uint64{
		uint64(p.lsn), p.system, uint64(p.lastCommit), uint64(o.commit), o.count,
		uint64(o.xid), uint64(o.change), o.atChange, p.choice, p.reading,
		uint64(p.readingOID), p.publication, uint64(p.horizon), uint64(p.streamedFrom),
		uint64(p.routedBefore), p.losses.count, uint64(p.losses.code),
	} {
		dst = codec.AppendUvarint(dst, n)
	}
	for _, texts := range [...][]string{p.after, p.losses.texts} {
		dst = codec.AppendUvarint(dst, uint(len(texts)))
		for _, text := range texts {
			dst = codec.AppendBytes(dst, text)
		}
	}
	dst = codec.AppendUvarint(dst, uint(len(p.tables)))
	for i := range p.tables {
		e := &p.tables[i]
		dst = codec.AppendBytes(dst, e.name)
		for _, n := range [...]uint32{
			e.oid, e.partition, uint32(e.state), e.membership, e.file, e.toast, e.truncatedBy, e.key, e.changedBy, uint32(e.marks),
		} {
			dst = codec.AppendUvarint(dst, n)
		}
		dst = codec.AppendUvarint(codec.AppendUvarint(dst, uint64(e.since)), uint64(e.rekeyedBefore))
	}
	dst = p.history.append(dst)
	if p.history.timeline.ID != 0 {
		for i := range p.tables {
			dst = codec.AppendBytes(codec.AppendUvarint(dst, p.tables[i].past.files), p.tables[i].past.names)
			dst = codec.AppendUvarint(dst, p.tables[i].past.key)
		}
		if slices.ContainsFunc(p.tables, func(e tracked) bool { return e.past.initials != "" }) {
			for i := range p.tables {
				dst = codec.AppendBytes(dst, string(p.tables[i].past.initials))
			}
		}
	}
	return dst
}

// readPosition returns the zero position for no bytes.
func readPosition(b []byte) (p position, err error) {
	p.snapshotTime, b = cutSnapshotTime(b)
	if len(b) == 0 {
		return p, nil
	}
	r := codec.NewReader(b)
	if b[0] == feedsVersion {
		p.feeds = readFeeds(&r)
	}
	if version := r.Byte(); version != positionVersion {
		r.Fail("version %d", version)
	}
	number := func() uint64 { return r.Uvarint(math.MaxUint64) }
	small := func() uint32 { return uint32(r.Uvarint(math.MaxUint32)) }
	p.lsn, p.system, p.lastCommit = LSN(number()), number(), LSN(number())
	p.open = openTransaction{LSN(number()), number(), small(), LSN(number()), number()}
	p.choice, p.reading, p.readingOID, p.publication, p.horizon = number(), number(), small(), number(), small()
	p.streamedFrom, p.routedBefore, p.losses.count, p.losses.code = small(), LSN(number()), number(), small()
	for range r.Count(maxKeyColumns, 1) {
		p.after = append(p.after, r.String(len(b)))
	}
	for range r.Count(maxLosses, 1) {
		p.losses.texts = append(p.losses.texts, r.String(len(b)))
	}
	for range r.Count(len(b), 1) {
		p.tables = append(p.tables, tracked{
			name: r.String(len(b)), oid: small(), partition: small(), state: state(r.Uvarint(uint64(streamed))), membership: small(),
			file: small(), toast: small(), truncatedBy: small(), key: small(), changedBy: small(), marks: marks(r.Uvarint(math.MaxUint8)),
			since: LSN(number()), rekeyedBefore: LSN(number()),
		})
	}
	p.history = readHistory(&r)
	if r.Len() > 0 {
		for i := range p.tables {
			p.tables[i].past = columnHistory{files: small(), names: r.String(len(b)), key: small()}
		}
	}
	if r.Len() > 0 {
		for i := range p.tables {
			p.tables[i].past.initials = initials(r.String(len(b)))
		}
	}
	if r.Len() > 0 { // release 1.0.0 has counted deletes here
		for range p.tables {
			r.Bool()
			small()
		}
	}
	if err := r.Close(); err != nil {
		return p, fmt.Errorf("read the connector's position: %w", err)
	}
	return p, nil
}

// Offsets implements plugin.Source.
func (c *connector) Offsets(encoded []byte) ([]plugin.Offset, error) {
	p, err := readPosition(encoded)
	if err != nil {
		return nil, err
	}
	if p.isBlank() {
		return []plugin.Offset{}, nil
	}
	offset := map[string]any{"lsn": uint64(p.lsn), "lsn_proc": uint64(p.lsn)}
	if p.lsn != 0 {
		offset["lsn_commit"] = uint64(p.lsn)
	}
	if o := p.open; o.change != 0 {
		offset["lsn"], offset["lsn_proc"], offset["lsn_events_processed"], offset["txId"] = uint64(o.change), uint64(o.change), o.atChange, o.xid
	}
	if p.reading != 0 {
		offset["snapshot"], offset["snapshot_completed"] = "INITIAL", false
	}
	return []plugin.Offset{{Partition: map[string]any{"server": c.prefix}, Offset: offset}}, nil
}

// Reset implements plugin.Resetter. It keeps the losses, because a new snapshot does not recover deletes.
func (*connector) Reset(current []byte) []byte {
	p, err := readPosition(current)
	if err != nil || p.losses.count == 0 { // a reset is also the way out of an unreadable position
		return nil
	}
	return (&position{losses: p.losses}).append(nil)
}

// Position implements plugin.Source.
func (c *connector) Position(current []byte, changed []plugin.Offset) ([]byte, error) {
	if len(changed) != 1 || len(changed[0].Partition) != 1 || changed[0].Partition["server"] != c.prefix {
		return nil, errors.New(`the connector has one partition, whose field "server" is its topic.prefix`)
	}
	offset := changed[0].Offset
	inSnapshot := offset["snapshot"] != nil && offset["snapshot"] != false &&
		offset["snapshot_completed"] != true && offset["last_snapshot_record"] != true
	if offset == nil || inSnapshot {
		return c.Reset(current), nil
	}
	p, err := readPosition(current)
	if err != nil {
		return nil, err
	}
	number := func(name string, absent uint64) uint64 {
		if offset[name] == nil {
			return absent
		}
		text, _ := offset[name].(json.Number)
		n, invalid := strconv.ParseUint(string(text), 10, 64)
		if invalid != nil {
			err = fmt.Errorf("the offset's %q must be a whole number that is not negative", name)
		}
		return n
	}
	old := p
	p.history = history{} // the user's offset is one of the present timeline
	p.feeds = nil
	change := number("lsn_proc", number("lsn", 0))
	// The stream has only the low 32 bits of a transaction id.
	p.open = openTransaction{xid: uint32(number("txId", 0)), change: LSN(change), atChange: number("lsn_events_processed", 1)}
	if p.open.xid == 0 {
		p.open, p.lsn = openTransaction{}, LSN(change)
	} else {
		p.lsn = 0
	}
	p.lsn = LSN(number("lsn_commit", uint64(p.lsn)))
	p.lastCommit = p.lsn
	if err == nil && change == 0 && p.lsn == 0 {
		err = errors.New(`the offset needs "lsn_commit" or "lsn"`)
	}
	if old.system != 0 && p.lsn > old.lsn {
		p.losses.add(fmt.Sprintf("the offset was moved from %v to %v, and the changes between them, including deletes, are not recovered", old.lsn, p.lsn), p.lsn)
	}
	return p.append(nil), err
}
