package shard

import (
	"github.com/polylog-mq/polylog/internal/record"
)

// CheckRecord returns why the partition would refuse a job's batch that holds only r, or nil;
// see CheckCopy and CheckSchemas with LocalSchemas. now is the current time. The scratch builder
// is overwritten. A record that plainly passes is not encoded, so the common case is cheap.
// The caller checks CaptureRefusal.
func (p *Partition) CheckRecord(r *record.Record, now record.LogTime, scratch *record.Builder) error {
	s := p.publishSettings()
	if s == nil {
		return nil
	}
	timestamp := copyTimestamp(r.Timestamp, now)
	if size := record.HeaderSize + r.MaxSize(); size <= int(min(s.MaxMessageBytes, s.SegmentBytes)) &&
		(s.Lease == "" || size <= p.maxBodyBytes()) && (r.Key != nil || !s.Compact) && !p.ValidatesSchemas() &&
		s.CheckTimestamps(now, timestamp, timestamp) == nil {
		return nil
	}
	scratch.Reset(record.Template(record.None))
	scratch.Add(*r)
	batch, err := scratch.Batch()
	if err != nil {
		return err
	}
	w := write{batch, timestamp, timestamp, now, true, LocalSchemas, false, true}
	return w.check(p, s)
}

// AppendStored appends a batch to dst in the form in which the partition stores it: with the
// topic's compression, and stamped with now if the topic uses LogAppendTime. It is for batches
// that reach the partition as a part of another command.
func (p *Partition) AppendStored(dst, batch []byte, now record.LogTime) (_ []byte, err error) {
	s, start := p.publishSettings(), len(dst)
	if s != nil && s.Recompress && s.Codec != record.None {
		if dst, err = record.Recompress(dst, batch, s.Codec, s.CompressionLevel); err != nil {
			return dst[:start], err
		}
	} else {
		dst = append(dst, batch...)
	}
	if s != nil && s.LogAppendTime {
		record.SetLogAppendTime(dst[start:], int64(now))
	}
	return dst, nil
}
