package sqs

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/binary"
	"strconv"

	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
)

// A receipt handle is a lease id and a checksum, in base64, so it needs no server state and
// survives a restart. The checksum keeps handles issued before the data folder was emptied from
// deleting new messages.
const (
	receiptVersion = 1
	receiptSum     = 8
)

// seal appends the checksum of b.
func seal(cluster [16]byte, b []byte) []byte {
	sum := sha256.Sum256(append(cluster[:], b...))
	return append(b, sum[:receiptSum]...)
}

// receiptOf returns the receipt handle of a lease.
func receiptOf(cluster [16]byte, id queues.LeaseID) string {
	b := make([]byte, 0, 48)
	b = append(b, receiptVersion)
	for _, v := range [...]uint64{uint64(id.Partition), uint64(id.Offset), uint64(id.Term), id.Counter} {
		b = binary.AppendUvarint(b, v)
	}
	return base64.StdEncoding.EncodeToString(seal(cluster, b))
}

// parseReceipt returns the lease that a receipt handle encodes. ok is false if the handle is
// malformed or was not issued by this cluster.
func parseReceipt(cluster [16]byte, handle string) (id queues.LeaseID, ok bool) {
	b, err := base64.StdEncoding.DecodeString(handle)
	if err != nil || len(b) <= receiptSum || b[0] != receiptVersion {
		return id, false
	}
	body := b[: len(b)-receiptSum : len(b)-receiptSum]
	if subtle.ConstantTimeCompare(seal(cluster, body), b) != 1 {
		return id, false
	}
	var fields [4]uint64
	rest := body[1:]
	for i := range fields {
		v, n := binary.Uvarint(rest)
		if n <= 0 {
			return id, false
		}
		fields[i], rest = v, rest[n:]
	}
	return queues.LeaseID{
		Partition: record.PartitionID(fields[0]), Offset: record.Offset(fields[1]), Term: record.Term(fields[2]), Counter: fields[3],
	}, len(rest) == 0
}

// MessageID derives a message's id from the partition and offset where it was first written. It
// is deterministic but looks random.
func MessageID(cluster [16]byte, partition record.PartitionID, offset record.Offset) uuid.UUID {
	b := make([]byte, 0, 32)
	b = append(b, cluster[:]...)
	b = binary.BigEndian.AppendUint64(b, uint64(partition))
	b = binary.BigEndian.AppendUint64(b, uint64(offset))
	sum := sha256.Sum256(b)
	id := uuid.UUID(sum[:16])
	id[6] = id[6]&0x0f | 0x40 // version bits of a random UUID
	id[8] = id[8]&0x3f | 0x80
	return id
}

// sequenceNumber returns the number of a message in a FIFO queue: 20 digits, so that
// numbers and strings have the same order.
func sequenceNumber(o record.Offset) string {
	return strconv.FormatUint(10_000_000_000_000_000_000+uint64(o), 10)
}
