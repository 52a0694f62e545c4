package backup

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	state "github.com/polylog-mq/polylog/internal/state/backup"
	"github.com/polylog-mq/polylog/internal/store"
)

var (
	// ErrDamaged reports an object that is not what was written.
	ErrDamaged = errors.New("an object of the backup is damaged")
	// ErrNewerFormat reports a backup that a newer version has written.
	ErrNewerFormat = errors.New("the backup was written by a newer version")
	// ErrKey reports that the backup is encrypted, and the key is missing or is another one.
	ErrKey = errors.New("the backup is encrypted, and backup.key-file does not hold its key")
)

// An object is magic, a version, a flag for encryption, the payload, and a checksum.
const (
	magic         = "PLBK"
	objectVersion = 1
	headerSize    = len(magic) + 2
	checksumSize  = 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// encryption is a key. The zero value stands for no key.
type encryption struct {
	id   uint64 // identifies the key without revealing it; never 0
	aead cipher.AEAD
}

func newEncryption(key []byte) (encryption, error) {
	if key == nil {
		return encryption{}, nil
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return encryption{}, fmt.Errorf("the key of the backup: %w", err)
	}
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte("polylog backup key id"))
	aead, err := cipher.NewGCMWithRandomNonce(block)
	return encryption{binary.BigEndian.Uint64(mac.Sum(nil)) | 1, aead}, err
}

// ofGroup returns the encryption of a group's objects. Only the metadata is encrypted.
func (e encryption) ofGroup(g record.ShardID) encryption {
	if g != record.MetadataShard {
		return encryption{}
	}
	return e
}

// newObject returns a buffer to which an object's payload is appended.
func newObject() []byte { return append([]byte(magic), objectVersion, 0) }

// seal completes a buffer from newObject. The checksum and the encryption cover the object's key,
// so an object is valid only under that key.
func (e encryption) seal(key string, object []byte) []byte {
	if e.aead != nil {
		//nolint:gosec // the AEAD chooses a random nonce
		object = e.aead.Seal(append([]byte(magic), objectVersion, 1), nil, object[headerSize:], []byte(key))
	}
	return binary.LittleEndian.AppendUint32(object, checksum(key, object))
}

func checksum(key string, data []byte) uint32 {
	return crc32.Update(crc32.Checksum([]byte(key), castagnoli), castagnoli, data)
}

// open verifies an object and returns its payload. With a key, the object must be encrypted.
func (e encryption) open(key string, object []byte) ([]byte, error) {
	end := len(object) - checksumSize
	switch {
	case end < headerSize || !bytes.HasPrefix(object, []byte(magic)) ||
		binary.LittleEndian.Uint32(object[end:]) != checksum(key, object[:end]):
		return nil, damaged(key, errors.New("its checksum does not match"))
	case object[len(magic)] != objectVersion:
		return nil, fmt.Errorf("%w: %s has version %d", ErrNewerFormat, key, object[len(magic)])
	case (object[headerSize-1] != 0) != (e.aead != nil):
		return nil, damaged(key, errors.New("its encryption is not what the manifest says"))
	case e.aead == nil:
		return object[headerSize:end], nil
	}
	payload, err := e.aead.Open(nil, nil, object[headerSize:end], []byte(key))
	return payload, damaged(key, err)
}

// damaged names the object in which err was found. It returns nil if err is nil.
func damaged(key string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %s: %w", ErrDamaged, key, err)
}

// The kinds of items in the objects of a base.
const (
	itemPage = iota + 1
	itemLocalStart
	itemRun
)

// baseEncoder is a replica.BaseSink that appends to an object.
type baseEncoder struct{ object []byte }

func (e *baseEncoder) Page(key, value []byte) {
	e.object = codec.AppendBytes(codec.AppendBytes(append(e.object, itemPage), key), value)
}

func (e *baseEncoder) LocalStart(p record.PartitionID, o record.Offset) {
	e.object = codec.AppendVarint(codec.AppendUvarint(append(e.object, itemLocalStart), p), o)
}

func (e *baseEncoder) Run(r *store.Run, data []byte) {
	dst := append(codec.AppendUvarint(append(e.object, itemRun), r.Partition), r.Priority, byte(r.Flags))
	for _, n := range []int64{int64(r.Epoch), int64(r.Base), int64(r.Last), int64(r.LogTime), r.MaxTimestamp, int64(r.FirstID.Time)} {
		dst = codec.AppendVarint(dst, n)
	}
	e.object = codec.AppendBytes(codec.AppendUvarint(dst, r.FirstID.Seq), data)
}

// decodeBase passes the items of an object's payload to a sink. A run's Pos is 0.
func decodeBase(payload []byte, to replica.BaseSink) error {
	r := codec.NewReader(payload)
	for r.Len() > 0 {
		switch kind := r.Byte(); kind {
		case itemPage:
			if key, value := r.Bytes(r.Len()), r.Bytes(r.Len()); r.Err() == nil {
				to.Page(key, value)
			}
		case itemLocalStart:
			if p, o := record.PartitionID(readUnsigned(&r)), record.Offset(readSigned(&r)); r.Err() == nil {
				to.LocalStart(p, o)
			}
		case itemRun:
			run := store.Run{
				Partition: record.PartitionID(readUnsigned(&r)), Priority: r.Byte(), Flags: store.RunFlags(r.Byte()),
				Epoch: record.Epoch(readSigned(&r)), Base: record.Offset(readSigned(&r)), Last: record.Offset(readSigned(&r)),
				LogTime: record.LogTime(readSigned(&r)), MaxTimestamp: readSigned(&r),
				FirstID: record.EntryID{Time: record.LogTime(readSigned(&r)), Seq: readUnsigned(&r)},
			}
			if data := r.Bytes(r.Len()); r.Err() == nil {
				run.Len = uint32(len(data))
				to.Run(&run, data)
			}
		default:
			r.Fail("an item of kind %d", kind)
		}
	}
	return r.Close()
}

// appendEntry appends an entry to a log object. Its index follows from the object's key.
func appendEntry(object []byte, e *store.Entry) []byte {
	return codec.AppendBytes(append(codec.AppendUvarint(object, e.Term), e.Kind), e.Data)
}

// decodeLog returns the entries of a log object. They alias the payload.
func decodeLog(payload []byte, o logObject) (entries []store.Entry, err error) {
	r := codec.NewReader(payload)
	for i := o.first; i <= o.last && r.Err() == nil; i++ {
		entries = append(entries, store.Entry{Index: i, Term: record.Term(readUnsigned(&r)), Kind: r.Byte(), Data: r.Bytes(r.Len())})
	}
	return entries, r.Close()
}

// manifest is everything that a restore needs to know about a cut.
type manifest struct {
	state.Cut
	level    uint32        // the cluster's feature level
	lastNode record.NodeID // the highest node id in use
	// secretsKey is the encrypted key of the access keys' secrets, or empty.
	secretsKey []byte
}

func (m *manifest) listed() listedCut { return listedCut{m.CutID, m.Time} }

func (m *manifest) encode(key string) []byte {
	dst := codec.AppendUvarint(codec.AppendUvarint(newObject(), m.level), m.lastNode)
	return encryption{}.seal(key, m.AppendTo(codec.AppendBytes(dst, m.secretsKey)))
}

func (t timeline) readManifest(ctx context.Context, c listedCut) (*manifest, error) {
	key := t.cutKey(c)
	object, err := t.get(ctx, key)
	if err != nil {
		return nil, err
	}
	payload, err := encryption{}.open(key, object)
	if err != nil {
		return nil, err
	}
	r := codec.NewReader(payload)
	m := &manifest{
		level:      uint32(r.Uvarint(math.MaxUint32)),
		lastNode:   record.NodeID(readUnsigned(&r)),
		secretsKey: r.Bytes(r.Len()),
		Cut:        state.ReadCut(&r),
	}
	if len(m.Positions) == 0 || m.Positions[0].Group != record.MetadataShard {
		r.Fail("the metadata group is missing")
	}
	return m, damaged(key, r.Close())
}

func readUnsigned(r *codec.Reader) uint64 { return r.Uvarint(math.MaxUint64) }
func readSigned(r *codec.Reader) int64    { return r.Varint(math.MinInt64, math.MaxInt64) }
