package keylocks

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// This file encodes the messages between nodes; see docs/format/key-locks.md.

const (
	// stream is the transport's stream for this package.
	stream = math.MaxUint32 - 2
	// idBits is the part of a request's id that counts. The rest is the node's incarnation.
	idBits = 40
	// never is the idle time of locks that were never used.
	never = time.Duration(math.MaxInt64)
)

// The kinds of messages.
const (
	msgLock    byte = 56 + iota // asks for exclusive locks
	msgGranted                  // the sender holds them for the receiver
	msgRelease                  // gives up the first keys of a request, or all
	msgReset                    // gives up all requests; the first message on a new connection
)

// IsPeerMessage reports whether a message from another node is for Locks.Received.
func IsPeerMessage(body []byte) bool {
	return len(body) > 0 && body[0] >= msgLock && body[0] <= msgReset
}

type message struct {
	kind byte
	id   uint64
	keys []Key
	keep int
	// The sender was disconnected, and has held no exclusive lock, for these times.
	disconnected, idle time.Duration
}

func lockMessage(id uint64, keys []Key) []byte {
	b := codec.AppendUvarint(append(make([]byte, 0, 1+binary.MaxVarintLen64+8*len(keys)), msgLock), id)
	for _, key := range keys {
		b = binary.LittleEndian.AppendUint64(b, uint64(key))
	}
	return b
}

func grantedMessage(id uint64) []byte { return codec.AppendUvarint([]byte{msgGranted}, id) }

func releaseMessage(id uint64, keep int) []byte {
	return codec.AppendUvarint(codec.AppendUvarint([]byte{msgRelease}, id), uint(keep))
}

func resetMessage(disconnected, idle time.Duration) []byte {
	return codec.AppendUvarint(codec.AppendUvarint([]byte{msgReset}, uint64(disconnected)), uint64(idle))
}

func parseMessage(body []byte) (m message, err error) {
	r := codec.NewReader(body)
	m.kind = r.Byte()
	if m.kind == msgReset {
		m.disconnected, m.idle = time.Duration(r.Uvarint(uint64(never-1))), time.Duration(r.Uvarint(uint64(never)))
		return m, r.Close()
	}
	m.id = r.Uvarint(math.MaxUint64)
	switch m.kind {
	case msgLock:
		if r.Len() == 0 || r.Len()%8 != 0 {
			r.Fail("%d bytes of keys", r.Len())
		}
		if r.Err() != nil {
			return m, r.Err()
		}
		m.keys = make([]Key, r.Len()/8)
		for i, rest := 0, body[len(body)-r.Len():]; i < len(m.keys); i++ {
			m.keys[i] = Key(binary.LittleEndian.Uint64(rest[8*i:]))
		}
		return m, nil
	case msgRelease:
		m.keep = int(r.Uvarint(math.MaxInt32))
	}
	return m, r.Close()
}
