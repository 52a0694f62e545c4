package nexmark

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
)

// StartLive starts PassThrough for calls of Delay. The caller closes the job.
func StartLive(ctx context.Context, s *peer.Server) (*Job, error) {
	return start(ctx, s, PassThrough, true)
}

// Delay writes bids at a steady rate per second. It measures the time from when a bid is due until a
// read_committed consumer has its result. Every bid must have exactly one result.
func (j *Job) Delay(ctx context.Context, rate int, warmup, duration time.Duration, count, end func()) (load.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, warmup+duration+stepLimit)
	defer cancel()
	consumer, err := j.consumer(j.from)
	if err != nil {
		return load.Result{}, err
	}
	defer consumer.Close()
	interval := time.Second / time.Duration(rate)
	unmeasured, total := int(warmup/interval), int((warmup+duration)/interval)
	records := make([]*kgo.Record, total)
	places := make(map[int64]int, total) // in records, of the bids that have no result yet, by event time
	for i := range records {
		e := j.warmup.next(onlyBids)
		records[i], places[e.time] = j.record(bids.String(), e), i
	}
	began, sent := time.Now(), make(chan error, 1)
	go func() {
		err := j.pace(ctx, records, func(i int) {
			time.Sleep(time.Until(began.Add(time.Duration(i) * interval)))
			if i == unmeasured {
				count()
			}
		})
		end()
		sent <- err
	}()
	result, latency := load.Result{Seconds: duration.Seconds()}, load.NewHistogram()
	for len(places) > 0 && err == nil {
		fetches := consumer.PollFetches(ctx)
		now := time.Now()
		err = fetches.Err()
		for r := range fetches.RecordsAll() {
			j.from[r.Partition] = r.Offset + 1
			eventTime, _ := number(canonical(r.Value), "datetime")
			i, expected := places[eventTime]
			delete(places, eventTime)
			if !expected {
				err = fmt.Errorf("the result %s is unexpected or repeated", r.Value)
			} else if i >= unmeasured {
				result.Records++
				load.Record(latency, now.Sub(began.Add(time.Duration(i)*interval)))
			}
		}
	}
	result.Latency = load.Summarize(latency)
	return result, errors.Join(err, <-sent)
}

// pace writes records without a transaction, each after a call of wait with its index.
func (j *Job) pace(ctx context.Context, records []*kgo.Record, wait func(i int)) error {
	producer, err := j.client(kgo.ProducerLinger(0))
	if err != nil {
		return err
	}
	defer producer.Close()
	var failure firstError
	for i, r := range records {
		wait(i)
		producer.Produce(ctx, r, failure.note)
	}
	return errors.Join(producer.Flush(ctx), failure.err())
}

// StartFilled starts a query on Polylog, and returns when it has processed the given number of bids.
// The caller closes the job.
func StartFilled(ctx context.Context, s *peer.Server, q Query, events int) (*Job, error) {
	j, err := Start(ctx, s, q)
	if err != nil {
		return nil, err
	}
	if _, err := j.Warm(ctx, events, uncounted, uncounted); err != nil {
		return nil, errors.Join(err, j.Close())
	}
	return j, nil
}

// Backfill runs work while the job's query processes its input from the start, again and again.
func (j *Job) Backfill(ctx context.Context, work func()) error {
	done, failed := make(chan struct{}), make(chan error, 1)
	go func() {
		for {
			err := errors.Join(j.engine.stop(ctx, j), j.engine.start(ctx, j), j.engine.drain(ctx, j))
			select {
			case <-done:
			default:
				if err == nil {
					continue
				}
			}
			failed <- err
			return
		}
	}()
	work()
	close(done)
	return <-failed
}

// ByAuction is the table that Pull reads.
var ByAuction = Query{ID: "pull", reads: onlyBids, table: true}

// Pull looks up a random auction in the table ByAuction. It is safe for concurrent use.
func (j *Job) Pull(ctx context.Context) error {
	p, ok := j.engine.(polylog)
	if !ok {
		return errors.New("only Polylog has pull queries")
	}
	auction := warmupIDs + rand.Int64N(j.warmup.n/cycle*auctionsPerCycle)
	answer, err := post(ctx, "http://"+p.addr+"/v1/sql/query-stream",
		fmt.Appendf(nil, `{"sql":"SELECT * FROM results WHERE auction = %d;"}`, auction))
	if err != nil {
		return err
	}
	// A few auctions have no bid, and so no row. The popular ones always have one.
	_, row, _ := bytes.Cut(answer, []byte("\n"))
	if (len(row) > 0 || auction%hotEvery == 0) && !bytes.HasPrefix(row, fmt.Appendf(nil, "[%d,", auction)) {
		return fmt.Errorf("the pull query for auction %d returned %s", auction, answer)
	}
	return nil
}
