package replica

import (
	"encoding/binary"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// A header of the second version is written only if one of its additional fields is in use.
const (
	extendedVersion = 2
	flagStepped     = 1 << 7
	maxHeaderSize   = entryHeaderSize + 3*binary.MaxVarintLen64
)

// header is what a leader stamps on an entry (docs/format/replica.md).
type header struct {
	// stamp never decreases within a group, so it can identify and order entries. Log time is
	// stamp - offset, and a leader rewinds it by raising offset.
	stamp, offset record.LogTime
	// hold suspends all expiry. stepped suspends all but that of short TTLs.
	hold, stepped bool
	undo          undo
}

// undo permits a leader to take back a forward step: while log time is before until, it may be
// rewound as far as to. The zero value permits nothing.
type undo struct{ to, until record.LogTime }

func (h header) logTime() record.LogTime { return h.stamp - h.offset }

func (h header) extended() bool { return h.offset != 0 || h.stepped || h.undo != undo{} }

func (h header) appendTo(dst []byte) []byte { return h.appendExtension(h.appendFixed(dst)) }

// appendFixed appends the first entryHeaderSize bytes.
func (h header) appendFixed(dst []byte) []byte {
	var version, flags byte = entryVersion, 0
	if h.extended() {
		version = extendedVersion
	}
	if h.hold {
		flags |= flagHold
	}
	if h.stepped {
		flags |= flagStepped
	}
	return binary.LittleEndian.AppendUint64(append(dst, version, flags), uint64(h.stamp))
}

func (h header) appendExtension(dst []byte) []byte {
	if !h.extended() {
		return dst
	}
	return codec.AppendVarint(codec.AppendVarint(codec.AppendVarint(dst, h.offset), h.undo.to), h.undo.until)
}

// parseEntry takes the header off an entry's data.
func parseEntry(data []byte) (h header, body []byte, err error) {
	if len(data) < entryHeaderSize || data[1]&^(flagHold|flagStepped) != 0 {
		return header{}, nil, errEntry
	}
	h = header{stamp: record.LogTime(binary.LittleEndian.Uint64(data[2:])), hold: data[1]&flagHold != 0, stepped: data[1]&flagStepped != 0}
	if data[0] == entryVersion && !h.stepped {
		return h, data[entryHeaderSize:], nil
	}
	r := codec.NewReader(data[entryHeaderSize:])
	read := func() record.LogTime { return record.LogTime(r.Varint(0, math.MaxInt64)) }
	h.offset, h.undo = read(), undo{read(), read()}
	if data[0] != extendedVersion || r.Err() != nil || !h.extended() {
		return header{}, nil, errEntry
	}
	return h, data[len(data)-r.Len():], nil
}
