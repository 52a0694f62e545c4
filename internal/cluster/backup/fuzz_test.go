package backup

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	state "github.com/polylog-mq/polylog/internal/state/backup"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
	"github.com/polylog-mq/polylog/internal/testkit/roundtrip"
)

func FuzzBaseObject(f *testing.F) {
	seed := new(baseEncoder)
	seed.Page([]byte("k"), []byte("v"))
	seed.LocalStart(1, 2)
	seed.Run(&store.Run{Partition: 1, Base: 2, Last: 3, LogTime: 4}, []byte("data"))
	roundtrip.Fuzz(f, func(b []byte) (*baseEncoder, error) {
		e := new(baseEncoder)
		return e, decodeBase(b, e)
	}, func(e *baseEncoder, dst []byte) []byte { return append(dst, e.object...) }, seed)
}

func FuzzLogObject(f *testing.F) {
	roundtrip.Fuzz(f, func(b []byte) ([]store.Entry, error) { return decodeLog(b, logObject{first: 1, last: 2}) },
		func(e []store.Entry, dst []byte) []byte { return appendEntry(appendEntry(dst, &e[0]), &e[1]) },
		[]store.Entry{{Term: 1, Kind: 2, Data: []byte("data")}, {Term: 3}})
}

// The input is an object without its checksum, which the fuzzer could not guess.
func FuzzManifest(f *testing.F) {
	line := timeline{bucket: buckettest.NewMemory(time.Now)}
	key := line.cutKey(listedCut{})
	roundtrip.Fuzz(f, func(b []byte) (*manifest, error) {
		if err := line.put(context.Background(), key, encryption{}.seal(key, slices.Clip(b))); err != nil {
			return nil, err
		}
		return line.readManifest(context.Background(), listedCut{})
	}, func(m *manifest, dst []byte) []byte {
		dst = append(dst, m.encode(key)...)
		return dst[:len(dst)-checksumSize]
	}, &manifest{state.Cut{Time: 1, Positions: []state.Position{{Index: 2}, {Group: 1}}}, 3, 4, []byte("key")})
}

// An encrypted object opens to its payload, and a correct checksum alone opens nothing.
func FuzzEnvelope(f *testing.F) {
	e, _ := newEncryption(make([]byte, 32))
	f.Add("key", []byte(magic+"\x01\x01 longer than a nonce and a tag"))
	f.Fuzz(func(t *testing.T, key string, b []byte) {
		_, refusal := e.open(key, encryption{}.seal(key, slices.Clip(b)))
		if payload, err := e.open(key, e.seal(key, append(newObject(), b...))); refusal == nil || err != nil || !slices.Equal(payload, b) {
			t.Errorf("got %x, %v; without encryption %v", payload, err, refusal)
		}
	})
}

func FuzzKey(f *testing.F) {
	roundtrip.Fuzz(f, func(b []byte) ([]uint64, error) { return parseKey("cut/", string(b)), nil },
		func(n []uint64, dst []byte) []byte { return append(dst, keyOf("cut/", n...)...) }, []uint64{0, 1 << 63, 0xab})
}

// A node without replicas answers only well-formed requests. Its reply is well-formed, and gets no answer.
func FuzzPeerMessage(f *testing.F) {
	f.Add((&message{phase: phasePause, from: 2, cut: 3, pause: maxPause, refusal: "why"}).encode())
	f.Fuzz(func(t *testing.T, body []byte) {
		var sent [][]byte
		b := &Backup{uploader: new(worker), o: Options{Broker: new(broker.Broker), Host: new(replica.Host)}}
		b.o.Send = func(_ record.NodeID, reply []byte) { sent = append(sent, reply) }
		if err := b.Received(body); sent != nil && (err != nil || b.Received(sent[0]) != nil || len(sent) > 1) {
			t.Errorf("sent %x after %v", sent, err)
		}
	})
}
