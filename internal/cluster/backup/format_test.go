package backup

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	state "github.com/polylog-mq/polylog/internal/state/backup"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
	"github.com/polylog-mq/polylog/internal/testkit/script"
)

var samplePosition = state.Position{
	Index: 7, Term: 2, LogID: 0xc, LogEnd: 7, LogBytes: 20,
	Base: state.Base{ID: 0xb, Index: 5, Term: 2, Time: 1700000000000, Created: 1700000001000, ValidFrom: 6, Objects: 1, Bytes: 60},
}

func TestFormat(t *testing.T) {
	x := timeline{buckettest.NewMemory(nil), 0xa}
	script.Run(t, "testdata/format.txt", func(t *testing.T) func(*script.Command) string {
		return func(c *script.Command) string {
			var key string
			var object []byte
			switch c.Name {
			case "base":
				key, object = sampleBase(t, x)
			case "log":
				key, object = sampleLog(t, x)
			case "manifest":
				key, object = sampleManifest(t, x)
			case "message":
				return fmt.Sprintf("%x", (&message{phaseUpload, true, 3, 4, 5, minPause, "no", samplePosition}).encode())
			case "decrypt": // the nonce is random, so this object is stored, not produced
				e, _ := newEncryption(bytes.Repeat([]byte{1}, 32))
				object, _ = hex.DecodeString(c.Args[0])
				payload, err := e.open("key", object)
				return fmt.Sprintf("key id %x: %q %v", e.id, payload, err)
			}
			wantDamageFound(t, key, object)
			return fmt.Sprintf("%s\n%x", key, object)
		}
	})
}

func wantDamageFound(t *testing.T, key string, object []byte) {
	for i := range object {
		flipped := bytes.Clone(object)
		flipped[i] ^= 1
		for _, bad := range [][]byte{flipped, object[:i]} {
			if _, err := (encryption{}).open(key, bad); !errors.Is(err, ErrDamaged) {
				t.Errorf("%s, damaged at byte %d: %v", key, i, err)
			}
		}
	}
	if _, err := (encryption{}).open(key+"0", object); !errors.Is(err, ErrDamaged) {
		t.Errorf("%s under another key: %v", key, err)
	}
}

func sampleBase(t *testing.T, x timeline) (key string, object []byte) {
	e, again := baseEncoder{newObject()}, baseEncoder{newObject()}
	e.Page([]byte("k"), []byte("v"))
	e.LocalStart(300, 40)
	e.Run(&store.Run{
		Partition: 300, Priority: 1, Flags: store.Transactional, Epoch: 2, Base: 40, Last: 41, LogTime: 1700000000000,
		MaxTimestamp: -1, FirstID: record.EntryID{Time: 1700000000000, Seq: 3},
	}, []byte("batches"))
	if err := decodeBase(e.object[headerSize:], &again); err != nil || !bytes.Equal(again.object, e.object) {
		t.Errorf("the base is decoded as %x: %v", again.object, err)
	}
	key = x.baseKey(1, &samplePosition.Base, 0)
	return key, encryption{}.seal(key, e.object)
}

func sampleLog(t *testing.T, x timeline) (key string, object []byte) {
	o := logObject{first: 6, last: 7, id: 0xc}
	entries := []store.Entry{{Index: 6, Term: 2, Data: []byte("entry")}, {Index: 7, Term: 2, Kind: 2, Data: []byte("members")}}
	object = appendEntry(appendEntry(newObject(), &entries[0]), &entries[1])
	if again, err := decodeLog(object[headerSize:], o); err != nil || !reflect.DeepEqual(again, entries) {
		t.Errorf("the log is decoded as %v: %v", again, err)
	}
	key = x.logKey(1, o)
	return key, encryption{}.seal(key, object)
}

func sampleManifest(t *testing.T, x timeline) (key string, object []byte) {
	m := &manifest{
		state.Cut{CutID: state.CutID{Sequence: 9, Random: 0xd}, Time: 1700000060000, Positions: []state.Position{samplePosition}},
		2,
		3,
		[]byte("sealed"),
	}
	key = x.cutKey(m.listed())
	object = m.encode(key)
	if err := x.put(t.Context(), key, object); err != nil {
		t.Fatal(err)
	}
	if again, err := x.manifestAt(t.Context(), time.Time{}); err != nil || !reflect.DeepEqual(again, m) {
		t.Errorf("the manifest is decoded as %+v: %v", again, err)
	}
	return key, object
}
