package kinesis

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"math"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/record"
)

// token is a shard iterator or a pagination token. It holds all its state, so it is valid at
// any node and after a restart. It grants nothing: every request is authorized. Its checksum
// invalidates tokens issued before the data folder was emptied.
type token struct {
	issued int64 // ms since the Unix epoch
	topic  record.TopicID
	stream string
	shard  int32
	// t.at is the offset in a shard iterator, or the ShardFilter's timestamp in a ListShards
	// token.
	at int64
	// word is the ShardFilter's type in a ListShards token, or the last name of the previous
	// page in other pagination tokens.
	word string
	// recoveries and following are those of a shard iterator's cursor.
	recoveries uint32
	following  bool
}

// tokenKind says which operation a token is for. It is part of the token.
type tokenKind uint64

const (
	iteratorToken tokenKind = iota + 1
	shardsToken
	consumersToken
	streamsToken
)

// A token looks like Amazon's: 8 bytes that say its kind, then blocks of 16.
const (
	tokenHead  = 8
	tokenBlock = 16
	tokenSum   = 8
)

func (s *service) checksum(b []byte) []byte {
	cluster := s.Broker.ClusterID()
	sum := sha256.Sum256(append(cluster[:], b...))
	return sum[:tokenSum]
}

// issue returns a token about the request's stream, if it has one.
func (r *request) issue(kind tokenKind, t token) string {
	if r.stream != nil {
		t.topic, t.stream = r.stream.ID, r.stream.Name
	}
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 96), uint64(kind))
	b = codec.AppendBytes(codec.AppendUvarint(codec.AppendVarint(b, r.now()), t.topic), t.stream)
	b = codec.AppendBytes(codec.AppendVarint(codec.AppendVarint(b, t.shard), t.at), t.word)
	b = codec.AppendBool(codec.AppendUvarint(b, t.recoveries), t.following)
	for len(b)%tokenBlock != 0 {
		b = append(b, 0)
	}
	return base64.StdEncoding.EncodeToString(append(b, r.checksum(b)...))
}

func (s *service) parseToken(kind tokenKind, text aws.Text) (t token, ok bool) {
	b, err := base64.StdEncoding.AppendDecode(nil, bytes.Trim(text, `"`)) // shell scripts leave the quotes on
	end := len(b) - tokenSum
	if err != nil || end < tokenHead || binary.BigEndian.Uint64(b) != uint64(kind) || !bytes.Equal(b[end:], s.checksum(b[:end])) {
		return t, false
	}
	in := codec.NewReader(b[tokenHead:end])
	t = token{
		issued: in.Varint(0, math.MaxInt64), topic: record.TopicID(in.Uvarint(math.MaxUint64)), stream: in.String(maxNameLen),
		shard: int32(in.Varint(0, math.MaxInt32)), at: in.Varint(math.MinInt64, math.MaxInt64), word: in.String(maxNameLen),
	}
	if in.Len() > 0 { // an earlier version's token has padding here, or nothing
		t.recoveries = uint32(in.Uvarint(math.MaxUint32))
	}
	t.following = in.Len() > 0 && in.Bool()
	return t, in.Err() == nil
}

// redeem validates a token and stores it in the request.
func (r *request) redeem(kind tokenKind, text aws.Text) error {
	t, ok := r.parseToken(kind, text)
	expired := r.now()-t.issued > tokenLife.Milliseconds()
	switch {
	case !ok && kind == iteratorToken:
		return errArgument.Say("Invalid ShardIterator.")
	case !ok:
		return errArgument.Say("Invalid NextToken.")
	case expired && kind == iteratorToken:
		return errExpiredIterator.Say("Iterator expired. The iterator was created at time %s while right now it is %s "+
			"which is further in the future than the tolerated delay of %d milliseconds.",
			time.UnixMilli(t.issued).UTC().Format(time.UnixDate), r.Clock.Now().UTC().Format(time.UnixDate), tokenLife.Milliseconds())
	case expired:
		return errExpiredToken.Say("The NextToken has expired: it is good for %v.", tokenLife)
	}
	r.token = t
	return nil
}

// resume locates a token's stream. streamARN is needed for a stream of another account.
func (r *request) resume(kind tokenKind, text aws.Text, streamARN string) error {
	if err := r.redeem(kind, text); err != nil {
		return err
	}
	if err := (&streamRef{aws.Text(r.token.stream), streamARN}).locate(r); err != nil {
		return err
	}
	if r.stream.ID != r.token.topic { // it was deleted, and created again
		return r.noStream(r.token.stream)
	}
	return nil
}
