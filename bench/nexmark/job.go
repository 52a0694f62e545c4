package nexmark

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
)

// stepLimit is the longest time that starting, stopping or one step of a job may take.
const stepLimit = 3 * time.Minute

const day = 24 * time.Hour

// The series of events start on these days. They are recent, so that the default retention keeps
// them. They start just before 7:00, where a result of q14 changes.
var (
	warmupStart = time.Now().Truncate(day).Add(-5*day + 7*time.Hour - 2*time.Second)
	roundsStart = warmupStart.Add(3 * day)
)

// The first ids of the series: of the warm-up, of the rounds, and of the events that close the rounds' windows.
const (
	warmupIDs  = 100_000_000
	roundsIDs  = 200_000_000
	closingIDs = 300_000_000
)

// Job is a query that runs on an engine. It is not safe for concurrent use.
type Job struct {
	query  Query
	engine engine
	name   string // prefix of its topics
	broker string
	// live means that results must appear without a call of engine.drain.
	live      bool
	admin     *kgo.Client
	producers [kinds]*kgo.Client // transactional; nil for a kind that the query does not read
	written   int64              // events so far
	// warmup and rounds create the two series. rounds is nil before the first round.
	warmup, rounds *generator
	// from is where the results of the rounds start.
	from offsets
}

// Start creates a query's topics and starts it on a server. The caller closes the job.
func Start(ctx context.Context, s *peer.Server, q Query) (*Job, error) {
	return start(ctx, s, q, false)
}

func start(ctx context.Context, s *peer.Server, q Query, live bool) (*Job, error) {
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	j := &Job{
		query: q, engine: engineOf(s), name: q.ID + "-" + strings.ToLower(rand.Text()[:8]), broker: Broker(s), live: live,
		warmup: newGenerator(warmupStart, warmupIDs),
	}
	var err error
	if j.admin, err = j.client(); err != nil {
		return nil, err
	}
	err = j.createInputs(ctx)
	if err == nil {
		err = j.engine.start(ctx, j)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start the query: %w", err), j.Close())
	}
	return j, nil
}

func (j *Job) topic(name string) string { return j.name + "-" + name }

func (j *Job) client(options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(options, kgo.SeedBrokers(j.broker), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(256<<10))...)
}

// createInputs creates the topics of the events and their producers, and writes the side input.
func (j *Job) createInputs(ctx context.Context) (err error) {
	for k := range kinds {
		topic := j.topic(k.String())
		if err := load.CreateTopic(j.broker, topic, partitions, nil); err != nil {
			return err
		}
		if j.query.reads[k] {
			if j.producers[k], err = j.client(kgo.TransactionalID("input-"+topic), kgo.TransactionTimeout(stepLimit)); err != nil {
				return err
			}
		}
	}
	if err := load.CreateTopic(j.broker, j.topic("side"), partitions, nil); err != nil || !j.query.side {
		return err
	}
	var rows []*kgo.Record
	for key := range int64(sideKeys) {
		rows = append(rows, j.record("side", event{key: key, time: j.warmup.now() - 1, value: []byte(`{"label":"` + sideLabel(key) + `"}`)}))
	}
	return j.admin.ProduceSync(ctx, rows...).FirstErr()
}

func (j *Job) record(topic string, e event) *kgo.Record {
	return &kgo.Record{
		Topic:     j.topic(topic),
		Key:       binary.BigEndian.AppendUint64(nil, uint64(e.key)),
		Value:     e.value,
		Timestamp: time.UnixMilli(e.time),
	}
}

// Warm runs a step of the warm-up, with the given number of events. count and end are called at
// the start and at the end of the measured time.
func (j *Job) Warm(ctx context.Context, events int, count, end func()) (load.Result, error) {
	if j.warmup.now() > roundsStart.Add(-day).UnixMilli() {
		return load.Result{}, errors.New("the warm-up has used up its event time; pass fewer -events")
	}
	return j.step(ctx, j.warmup, events, count, end)
}

// Round runs a step whose results are part of the Output; see Warm.
func (j *Job) Round(ctx context.Context, events int, count, end func()) (_ load.Result, err error) {
	if j.rounds == nil {
		ctx, cancel := context.WithTimeout(ctx, stepLimit)
		defer cancel()
		if j.from, err = j.settle(ctx); err != nil {
			return load.Result{}, err
		}
		j.rounds = newGenerator(roundsStart, roundsIDs)
	}
	return j.step(ctx, j.rounds, events, count, end)
}

func uncounted() {}

func (j *Job) step(ctx context.Context, g *generator, events int, count, end func()) (load.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	bytes, err := j.write(ctx, g, events)
	if err != nil {
		return load.Result{}, fmt.Errorf("write events: %w", err)
	}
	count()
	began := time.Now()
	for _, p := range j.producers {
		if p != nil {
			if err := p.EndTransaction(ctx, kgo.TryCommit); err != nil {
				return load.Result{}, fmt.Errorf("commit events: %w", err)
			}
		}
	}
	if err := j.engine.drain(ctx, j); err != nil {
		return load.Result{}, fmt.Errorf("wait for the results: %w", err)
	}
	seconds := time.Since(began).Seconds()
	end()
	return load.Result{Records: int64(events), Bytes: bytes, Seconds: seconds}, nil
}

// write writes events in transactions that it leaves open, and returns the bytes of their values.
func (j *Job) write(ctx context.Context, g *generator, events int) (bytes int64, err error) {
	for _, p := range j.producers {
		if p != nil {
			err = errors.Join(err, p.BeginTransaction())
		}
	}
	if err != nil {
		return 0, err
	}
	var failure firstError
	for range events {
		e := g.next(j.query.reads)
		bytes += int64(len(e.value))
		j.producers[e.kind].Produce(ctx, j.record(e.kind.String(), e), failure.note)
	}
	for _, p := range j.producers {
		if p != nil {
			err = errors.Join(err, p.Flush(ctx))
		}
	}
	j.written += int64(events)
	return bytes, errors.Join(err, failure.err())
}

// firstError keeps the first error of a producer's records.
type firstError struct{ first atomic.Pointer[error] }

func (f *firstError) note(_ *kgo.Record, err error) {
	if err != nil {
		f.first.CompareAndSwap(nil, new(err))
	}
}

func (f *firstError) err() error {
	if err := f.first.Load(); err != nil {
		return *err
	}
	return nil
}

// Close stops the query and deletes its topics.
func (j *Job) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), stepLimit)
	defer cancel()
	defer j.admin.Close()
	for _, p := range j.producers {
		if p != nil {
			p.Close()
		}
	}
	errStop := j.engine.stop(ctx, j)
	topics, err := j.ownTopics(ctx)
	for _, topic := range topics {
		err = errors.Join(err, load.DeleteTopic(j.broker, topic))
	}
	return errors.Join(errStop, err)
}
