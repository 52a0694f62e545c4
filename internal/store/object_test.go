package store

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"hash/crc32"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
	"github.com/polylog-mq/polylog/internal/testkit/script"
)

// smallObject returns an object of two blocks, with a gap, two priorities and a marker.
func smallObject(tb testing.TB) ([]byte, Object) {
	tb.Helper()
	w := newObjectWriter(7, 98, 200, 0)
	for _, r := range []Run{{Base: 100, Last: 101}, {Base: 102, Last: 102, Priority: 3}, {Base: 110, Last: 110, Flags: Control}} {
		r.Partition, r.Epoch, r.LogTime = 7, 2, record.LogTime(1000+r.Base)
		r.FirstID, r.MaxTimestamp = record.EntryID{Time: r.LogTime}, 900+int64(r.Last)
		batch := testBatch(tb, int(r.Last-r.Base)+1, 8, 900+int64(r.Base))
		patch(batch, r.Base, r.Epoch)
		w.add(&r, batch, nil)
	}
	data, o, err := w.finish()
	if err != nil {
		tb.Fatal(err)
	}
	o.Key = "object"
	return data, o
}

// The example in the format's page is the golden file.
func TestObjectGolden(t *testing.T) {
	data, o := smallObject(t)
	want := Object{
		Key:        "object",
		Partition:  7,
		First:      98,
		Last:       110,
		MaxTime:    1010,
		LastID:     record.EntryID{Time: 1110},
		Size:       uint32(len(data)),
		HasMarkers: true,
	}
	if o != want {
		t.Errorf("got %+v, want %+v", o, want)
	}
	fs := vfs.NewMem()
	writeFile(t, fs, "object", string(data))
	var dump strings.Builder
	if err := DumpObject(fs, "object", &dump); err != nil {
		t.Fatal(err)
	}
	script.Section(t, "../../docs/format/object.md", "example", "```\n"+dump.String()+"\n"+hex.Dump(data)+"```\n")
}

func TestVerifyObjectFindsEveryChange(t *testing.T) {
	data, o := smallObject(t)
	b := buckettest.NewMemory(nil)
	verify := func(stored []byte, o Object) error {
		if err := b.Put(t.Context(), o.Key, stored); err != nil {
			t.Fatal(err)
		}
		return VerifyObject(t.Context(), b, o)
	}
	if err := VerifyObject(t.Context(), b, o); !errors.Is(err, ErrDamaged) {
		t.Errorf("a missing object: %v", err)
	}
	if err := verify(data, o); err != nil {
		t.Fatal(err)
	}
	other := o
	other.Partition++
	for name, err := range map[string]error{
		"a longer object": verify(append(slices.Clone(data), 0), o),
		"another object":  verify(data, other),
	} {
		if !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for i := range data {
		changed := slices.Clone(data)
		changed[i] ^= 1
		if flipped, cut := verify(changed, o), verify(data[:i], o); !errors.Is(flipped, ErrDamaged) || !errors.Is(cut, ErrDamaged) {
			t.Fatalf("byte %d: changed: %v; cut: %v", i, flipped, cut)
		}
	}
	footer := data[len(data)-objectFooterBytes:]
	footer[40]++
	binary.LittleEndian.PutUint32(footer[44:], crc32.Checksum(footer[:44], castagnoli))
	if err := verify(data, o); !errors.Is(err, ErrNewerFormat) || errors.Is(err, ErrDamaged) {
		t.Errorf("a newer version: %v", err)
	}
}

// A table that does not fit into the first request takes a second one.
func TestLargeObjectTable(t *testing.T) {
	w := newObjectWriter(1, 0, 1, 0)
	for o := range record.Offset(2000) {
		batch := testBatch(t, 1, 8, 0)
		patch(batch, o, 0)
		w.add(&Run{Partition: 1, Base: o, Last: o}, batch, nil)
	}
	data, o, err := w.finish()
	if err != nil {
		t.Fatal(err)
	}
	reads := 0
	table, err := o.readTable(func(pos int64) ([]byte, error) {
		reads++
		return data[pos:], nil
	})
	if err != nil || reads != 2 || !slices.Equal(table.blocks, w.table.blocks) {
		t.Errorf("after %d reads: %v", reads, err)
	}
}

// FuzzObject corrects the checksums, so that the decoders behind them see the input. A block that
// they accept must be readable.
func FuzzObject(f *testing.F) {
	seed, _ := smallObject(f)
	f.Add(seed)
	for i := range seed {
		changed := slices.Clone(seed)
		changed[i] ^= 0x41
		f.Add(changed)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		data = bytes.Clone(data)
		if len(data) >= objectFooterBytes {
			footer := data[len(data)-objectFooterBytes:]
			binary.LittleEndian.PutUint32(footer[44:], crc32.Checksum(footer[:44], castagnoli))
		}
		o := Object{Size: uint32(len(data))}
		footer, err := o.parseFooter(data)
		if err != nil {
			return
		}
		table, err := decodeObjectTable(data[footer.tablePos:len(data)-objectFooterBytes], &footer)
		if err != nil {
			return
		}
		o.Partition = footer.partition
		for _, info := range table.blocks {
			encoded := data[info.pos:][:info.size]
			info.crc = crc32.Checksum(encoded, castagnoli)
			b, err := o.decodeBlock(&info, encoded)
			if err != nil {
				continue
			}
			var res Result
			r := coldRead{walker: walker{dst: &res, from: info.first, limit: info.last + 1, left: len(data)}}
			r.readBlock(b)
			if r.next != info.last+1 || res.Size != len(b.data) {
				t.Fatalf("read %d of %d bytes, up to offset %d of %+v", res.Size, len(b.data), r.next, info)
			}
			res.Batches(func(*Run, []byte) bool { return true })
		}
	})
}
