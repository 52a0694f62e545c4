package kinesis

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// cursor is a reader's position in a shard.
type cursor struct {
	shard *topic.KinesisShard
	// next is the offset to read from. It may be lower than the shard's first offset.
	next record.Offset
	// recoveries is shard.ReadPosition.Recoveries.
	recoveries uint32
	// following is set once the reader has a place in the stream, and so wants all later records. A cursor at 0
	// without it asks for the oldest record.
	following bool
}

// recordList is the records of an answer or an event, as page.add writes them.
type recordList struct {
	Records []deliveredRecord `aws:"Records"`
}

type deliveredRecord struct {
	Sequence   string        `aws:"SequenceNumber"`
	Arrival    aws.Timestamp `aws:"ApproximateArrivalTimestamp"`
	Data       []byte        `aws:"Data"`
	Key        string        `aws:"PartitionKey"`
	Encryption string        `aws:"EncryptionType"`
}

// progress holds the response members that follow the records.
type progress struct {
	Behind int64 `aws:"MillisBehindLatest"`
	// Children are set once the shard has been read to its end.
	Children []childShard `aws:"ChildShards"`
}

// page writes the records of one answer or event straight from the log.
type page struct {
	*cursor
	w                  *aws.Writer
	maxCount, maxBytes int
	encryption         aws.Text

	count, bytes int
	lastArrival  int64 // of the last record written, in ms since the Unix epoch
	// full is set if the page had no room for the record at offset p.next. p.unread is a lower
	// bound for that record's arrival time.
	full   bool
	unread int64
	// p.lacks is the size in bytes of the batch, or of the page's first record, that the latest
	// read had no memory for. p.waited is the largest such size so far; the next read reserves
	// at least that much.
	lacks, waited int
	// last is the offset of the page's last record.
	last record.Offset
}

// recordRoom is about what a record takes in an answer beside its key and data.
const recordRoom = 256

func (p *page) add(id record.EntryID, r *record.Record) error {
	key := r.Key
	if key == nil {
		key, _ = r.Headers.Get(sns.HeaderMessageID)
	}
	arrival, size := r.Timestamp, len(key)+len(r.Value)
	if arrival < 0 {
		arrival = int64(id.Time)
	}
	p.unread = arrival
	switch encoded := size/3*4 + recordRoom; {
	case p.count > 0 && (p.count == p.maxCount || p.bytes+size > p.maxBytes || !p.w.Reserve(encoded)):
		p.next, p.full = r.Offset, true
		return record.SkipRest
	case p.count == 0 && !p.w.Reserve(encoded) && size > p.waited:
		p.next, p.lacks = r.Offset, size
		return record.SkipRest
	}
	p.count, p.bytes, p.last, p.lastArrival = p.count+1, p.bytes+size, r.Offset, arrival
	var room [64]byte
	p.w.Begin()
	p.w.Word("SequenceNumber", sequenceAt(p.shard, r.Offset+1, id.Time).wide().appendTo(room[:0]))
	p.w.Timestamp("ApproximateArrivalTimestamp", aws.Timestamp(arrival))
	p.w.Blob("Data", r.Value)
	if key != nil {
		p.w.Text("PartitionKey", key)
	}
	if p.encryption != nil {
		p.w.Word("EncryptionType", p.encryption)
	}
	p.w.End()
	return nil
}

// readStep reads from the log once, within the memory budget, and returns the offset where the
// read ended. If no memory is available, it waits when the page is still empty, and otherwise
// marks the page full.
func (p *page) readStep(res *shard.Result, log *shard.Log, to record.Offset) (record.Offset, error) {
	p.waited, p.lacks = max(p.waited, p.lacks), 0
	size := min(readStep, (p.maxCount-p.count+1)<<10)
	room, err := p.w.ReserveRead(max(p.waited, recordRoom), size, p.count == 0)
	p.full = room == 0
	if p.full {
		return p.next, err
	}
	defer res.Release()
	res.MaxBatch = room
	next, err := log.Entries(res, p.next, to, min(size, room), p.add)
	p.lacks = max(p.lacks, res.Oversize)
	if p.lacks == 0 {
		p.waited = 0
	}
	return next, err
}

// read starts a response structure, writes as many records as fit the page, and advances the
// page's cursor.
func (r *request) read(p *page) (progress, error) {
	res := r.reads.Get().(*shard.Result)
	defer r.reads.Put(res)
	p.encryption = r.stream.attributes.reportedEncryption()
	p.w.Begin()
	p.w.BeginList("Records")
	x, log, err := r.stream.Extent(p.shard)
	if err != nil {
		return progress{}, err
	}
	if err := r.checkGuard(); err != nil {
		return progress{}, err
	}
	if err := r.skipTo(p.cursor, x.From); err != nil {
		return progress{}, err
	}
	for p.next < x.To && !p.full {
		next, err := p.readStep(res, log, x.To)
		switch {
		case errors.Is(err, broker.ErrOffsetOutOfRange) && log.LogStartOffset() > p.next: // deleted by retention meanwhile
			if err := r.skipTo(p.cursor, min(log.LogStartOffset(), x.To)); err != nil {
				return progress{}, err
			}
		case errors.Is(err, broker.ErrMalformed) && p.count > 0: // the next request gets the error
			p.next, p.full = p.last+1, true
		case err != nil:
			return progress{}, err
		case !p.full && p.lacks == 0:
			p.next = max(next, p.next+1)
		}
	}
	p.w.EndList()
	r.observeRead(p)
	p.following = p.following || p.count > 0 || !x.Final
	switch {
	case p.full:
		return progress{Behind: max(r.now()-p.unread, 1)}, nil // at least 1: 0 would tell the client that it has caught up
	case x.Final:
		if p.following {
			r.expectAtChildren(p.shard)
		}
		return progress{Children: r.stream.childrenOf(p.shard)}, nil
	}
	return progress{}, nil
}

type getRecordsInput struct {
	Iterator  aws.Text `aws:"ShardIterator"`
	Limit     *int64   `aws:"Limit"`
	StreamARN string   `aws:"StreamARN"`
	DryRun    bool     `aws:"DryRun"`
}

type getRecordsOutput struct {
	recordList
	getRecordsEnd
}

type getRecordsEnd struct {
	progress
	Next string `aws:"NextShardIterator"`
}

var getRecordsEndShape = aws.ShapeOf[getRecordsEnd]()

func (in *getRecordsInput) check(v *violations) {
	v.number("limit", in.Limit, 1, maxGetRecords)
	v.required("shardIterator", in.Iterator != nil)
	v.length("shardIterator", in.Iterator, 1, maxTokenLen)
	v.arn("streamARN", in.StreamARN)
}

func (in *getRecordsInput) locate(r *request) error {
	return r.resume(iteratorToken, in.Iterator, in.StreamARN)
}

func (r *request) getRecords(in *getRecordsInput, w *aws.Writer) error {
	s, err := r.shard(r.token.shard)
	if err != nil {
		return err
	}
	if in.DryRun {
		return errDryRun
	}
	if err := r.fresh(s); err != nil {
		return err
	}
	c := &cursor{s, record.Offset(r.token.at), r.token.recoveries, r.token.following}
	if err := r.followRecoveries(c); err != nil {
		return err
	}
	p := page{cursor: c, w: w, maxCount: limitOf(in.Limit, maxGetRecords), maxBytes: maxGetBytes}
	var end getRecordsEnd
	if end.progress, err = r.read(&p); err != nil {
		return err
	}
	if t := r.stream.throttle; t != nil && !t.get(r.Clock.Mono(), s.Number, p.bytes) {
		return r.rateExceeded(s.Number)
	}
	if end.Children == nil {
		end.Next = r.iteratorOf(p.cursor)
	}
	w.EndWith(getRecordsEndShape, &end)
	return nil
}
