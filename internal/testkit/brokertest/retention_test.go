package brokertest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

func TestRetentionByTime(t *testing.T) {
	n := Start(t, Options{})
	p := n.Create("t", 1,
		metadata.Config{Name: "retention.ms", Value: "600000"},
		metadata.Config{Name: "segment.ms", Value: "60000"}).Partitions[0]
	n.MustAppend(p, At(n.Clock.Now().UnixMilli(), "old"))
	n.Advance(2 * time.Minute)
	n.MustAppend(p, At(n.Clock.Now().UnixMilli(), "new"))
	n.Advance(9 * time.Minute)
	if p.Replica().LogStartOffset() != 1 || p.Replica().HighWatermark() != 2 {
		t.Fatalf("log start %d, high %d, want the old record gone", p.Replica().LogStartOffset(), p.Replica().HighWatermark())
	}
	wantValues(t, n, p, 1, "new")
	var r shard.Result
	if err := p.Replica().Read(&r, 0, 2, 100, true); !errors.Is(err, broker.ErrOffsetOutOfRange) {
		t.Errorf("reading what has expired: %v", err)
	}
	n = n.Crash(false)
	n.Settle()
	p = n.Metadata.Topic("t").Partitions[0]
	if p.Replica().LogStartOffset() != 1 {
		t.Errorf("the log start is %d after a crash", p.Replica().LogStartOffset())
	}
	n.Advance(time.Hour)
	if p.Replica().LogStartOffset() != 2 || p.Replica().HighWatermark() != 2 {
		t.Errorf("log start %d, high %d, want everything gone", p.Replica().LogStartOffset(), p.Replica().HighWatermark())
	}
	if base := n.MustAppend(p, At(n.Clock.Now().UnixMilli(), "after")); base != 2 {
		t.Errorf("base %d after everything has expired", base)
	}
	wantValues(t, n, p, 2, "after")
}

func TestRetentionBySizeFreesFiles(t *testing.T) {
	n := Start(t, Options{})
	p := n.Create("t", 1,
		metadata.Config{Name: "retention.bytes", Value: "3000000"},
		metadata.Config{Name: "segment.bytes", Value: "1048576"}).Partitions[0]
	payload := string(make([]byte, 100_000))
	for range 100 {
		n.MustAppend(p, Batch(payload))
	}
	n.Advance(time.Minute)
	if size := p.Replica().Size(); size < 3_000_000 || size > 3_000_000+1<<20 {
		t.Errorf("%d bytes are kept", size)
	}
	if kept := p.Replica().HighWatermark() - p.Replica().LogStartOffset(); kept < 30 || kept > 41 {
		t.Errorf("%d records are kept", kept)
	}
	n.Values(p, p.Replica().LogStartOffset())
	n = n.Crash(false)
	n.Settle()
	p = n.Metadata.Topic("t").Partitions[0]
	n.Values(p, p.Replica().LogStartOffset())
}

func TestDeleteRecords(t *testing.T) {
	n := Start(t, Options{})
	p := n.Create("t", 1).Partitions[0]
	for i := range 5 {
		n.MustAppend(p, Batch(fmt.Sprint(i)))
	}
	del := func(before record.Offset) (logStart record.Offset, err error) {
		err = errNoAnswer
		p.DeleteRecords(nil, before, func(f record.Offset, e error) { logStart, err = f, e })
		n.Settle()
		return logStart, err
	}
	if logStart, err := del(3); logStart != 3 || err != nil {
		t.Errorf("log start %d, %v", logStart, err)
	}
	if logStart, err := del(2); logStart != 3 || err != nil {
		t.Errorf("a log start never falls: %d, %v", logStart, err)
	}
	if _, err := del(6); !errors.Is(err, broker.ErrOffsetOutOfRange) {
		t.Errorf("beyond the high watermark: %v", err)
	}
	wantValues(t, n, p, 3, "3", "4")
	if logStart, err := del(-1); logStart != 5 || err != nil {
		t.Errorf("everything: log start %d, %v", logStart, err)
	}
	n = n.Crash(false)
	n.Settle()
	if p := n.Metadata.Topic("t").Partitions[0]; p.Replica().LogStartOffset() != 5 || p.Replica().HighWatermark() != 5 {
		t.Errorf("after a crash: log start %d, high %d", p.Replica().LogStartOffset(), p.Replica().HighWatermark())
	}
}

// The wall clock jumps forward by a month while the node is down. Log time jumps too, but
// retention does not delete records at once.
func TestLeapOfTheClockExpiresNothing(t *testing.T) {
	n := Start(t, Options{})
	p := n.Create("t", 1, metadata.Config{Name: "retention.ms", Value: "600000"},
		metadata.Config{Name: "message.timestamp.type", Value: "LogAppendTime"}).Partitions[0]
	n.MustAppend(p, Batch("x"))
	n.Stop()
	n.Clock.Jump(30 * 24 * time.Hour)
	n = Start(t, n.opts)
	p = n.Metadata.Topic("t").Partitions[0]
	n.MustAppend(p, Batch("y"))
	n.Advance(9 * time.Minute)
	if p.Replica().LogStartOffset() != 0 {
		t.Fatalf("the log start is %d right after the clock has leapt", p.Replica().LogStartOffset())
	}
	n.Advance(30 * time.Minute)
	if p.Replica().LogStartOffset() == 0 {
		t.Fatal("retention never comes back")
	}
}
