package kinesis

import (
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/record"
)

// entry is a record as it is put.
type entry struct {
	Data    []byte   `aws:"Data"`
	Key     aws.Text `aws:"PartitionKey"`
	HashKey aws.Text `aws:"ExplicitHashKey"`
}

func (e *entry) size() int { return len(e.Data) + len(e.Key) }

func (e *entry) check(v *violations) {
	v.length("partitionKey", e.Key, 1, maxKeyLen)
	v.decimal("explicitHashKey", e.HashKey, hashKeyDigits)
	v.required("data", e.Data != nil)
}

// admit runs the checks that depend on the stream, so that a request with one invalid record
// writes no records. The boolean is true for PutRecords, whose errors name the record's number.
func (r *request) admit(entries []entry, listed bool) error {
	var v violations
	most := min(r.stream.attributes.recordKiB()<<10, int64(r.stream.batchLimit()-record.HeaderSize-batchSlack))
	total := 0
	for i := range entries {
		e := &entries[i]
		if listed {
			v.record = i + 1
		}
		v.required("partitionKey", e.Key != nil || r.stream.attributes.Auto)
		v.bounds("data", "length", int64(e.size()), 0, most, unshown)
		if _, ok := parseHashKey(e.HashKey); !ok {
			return errArgument.Say("Invalid ExplicitHashKey. ExplicitHashKey must be in the range: [0, 2^128-1]. Specified value was %s", e.HashKey)
		}
		total += e.size()
	}
	if total > maxPutBytes && listed {
		return errArgument.Say("Records size exceeds 10 MB limit")
	}
	return v.err()
}

type putRecordInput struct {
	streamRef
	entry
	After  aws.Text `aws:"SequenceNumberForOrdering"`
	DryRun bool     `aws:"DryRun"`
}

// place is where a record was put.
type place struct {
	Sequence string `aws:"SequenceNumber"`
	ShardID  string `aws:"ShardId"`
}

type putRecordOutput struct {
	place
	Encryption string `aws:"EncryptionType"`
}

func (in *putRecordInput) check(v *violations) {
	v.decimal("sequenceNumberForOrdering", in.After, sequenceDigits)
	in.entry.check(v)
	in.streamRef.check(v)
}

// putRecord validates SequenceNumberForOrdering and otherwise ignores it, since a key's
// sequence numbers always increase. Amazon accepts any short number, and applications start
// with 0.
func (r *request) putRecord(in *putRecordInput, w *aws.Writer) error {
	if _, ok := parseSequence(in.After); !ok && len(in.After) >= hashKeyDigits {
		return errArgument.Say("ExclusiveMinimumSequenceNumber %s used in PutRecord on stream %s is invalid.", in.After, r.under(r.stream.Name))
	}
	entries := []entry{in.entry}
	if err := r.admit(entries, false); err != nil {
		return err
	}
	if in.DryRun {
		return errDryRun
	}
	p := r.put(entries)
	defer r.release(p)
	if err := p.outcomes[0].err; err != nil {
		return err
	}
	w.Begin()
	p.outcomes[0].write(w)
	if encryption := r.stream.attributes.reportedEncryption(); encryption != nil {
		w.Word("EncryptionType", encryption)
	}
	w.End()
	return nil
}

type putRecordsInput struct {
	streamRef
	Records []entry `aws:"Records"`
	DryRun  bool    `aws:"DryRun"`
}

type putRecordsOutput struct {
	Records []putResult `aws:"Records"`
	putTotals
}

type putResult struct {
	place
	Code    string `aws:"ErrorCode"`
	Message string `aws:"ErrorMessage"`
}

type putTotals struct {
	Failed     int64    `aws:"FailedRecordCount"`
	Encryption aws.Text `aws:"EncryptionType"`
}

var putTotalsShape = aws.ShapeOf[putTotals]()

func (in *putRecordsInput) check(v *violations) {
	in.streamRef.check(v)
	v.count("records", len(in.Records), maxPutRecords)
	for i := range in.Records {
		v.record = i + 1
		in.Records[i].check(v)
	}
}

func (r *request) putRecords(in *putRecordsInput, w *aws.Writer) error {
	if err := r.admit(in.Records, true); err != nil {
		return err
	}
	if in.DryRun {
		return errDryRun
	}
	p := r.put(in.Records)
	defer r.release(p)
	if !slices.ContainsFunc(p.outcomes, func(o outcome) bool { return o.err == nil || errors.Is(o.err, errThroughput) }) {
		return p.outcomes[0].err // fail the whole request: SDKs retry a failed request, but not failed records
	}
	totals := putTotals{Encryption: r.stream.attributes.reportedEncryption()}
	w.Begin()
	w.BeginList("Records")
	for i := range p.outcomes {
		o := &p.outcomes[i]
		if o.err != nil {
			totals.Failed++
		}
		w.Begin()
		o.write(w)
		w.End()
	}
	w.EndList()
	w.EndWith(putTotalsShape, &totals)
	return nil
}

// write writes the members of a putResult.
func (o *outcome) write(w *aws.Writer) {
	if o.err == nil {
		var room [64]byte
		w.Word("SequenceNumber", o.sequence.wide().appendTo(room[:0]))
		w.Word("ShardId", appendShardID(room[:0], o.sequence.shard))
		return
	}
	e, code := aws.AsError(ofBroker(o.err)), aws.ErrInternal.Type
	if e.Type == errThroughput.Type || e.Type == errArgument.Type { // producers would retry an internal failure
		code = e.Type
	}
	w.Word("ErrorCode", []byte(code))
	w.Text("ErrorMessage", []byte(e.Message))
}
