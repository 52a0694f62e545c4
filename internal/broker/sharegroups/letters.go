package sharegroups

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

const (
	// transferBytes is the size at which no more dead letters are added to a transfer.
	transferBytes = 256 << 10
	// transferPause is how long dead letters wait after an attempt that has failed.
	transferPause = 500 * time.Millisecond
)

// transfer moves the oldest dead letters of a share to their targets, and then settles their
// records. After any failure the whole transfer is retried.
type transfer struct {
	*handle
	settings lease.ShareSettings
	deaths   []lease.Dead
	// records caches the dead-lettered records read so far; nil marks a record that no longer
	// exists.
	records map[record.Offset]*record.Record
	// noWait makes reads return store.ErrCold instead of waiting for the bucket.
	noWait bool
	// counted is set if the shard counts what becomes of dead letters.
	counted bool
}

// sendLetters begins the next transfer, unless one is under way. c.mu is held.
func (h *handle) sendLetters() {
	if h.sending || h.share == nil || h.share.Set().DeadLettering() == 0 || h.c.Node.Closed() {
		return
	}
	h.sending = true
	t := &transfer{
		handle: h, settings: h.share.Settings(), deaths: slices.Clone(h.share.Set().Deaths(0, shard.MaxLetters)),
		records: map[record.Offset]*record.Record{}, counted: h.c.state.Accounting(),
	}
	h.c.Node.AfterDefinitions(func() { // the dead letters are routed by them
		h.c.shard.Post(func() { h.c.shard.RunRead(h.part, t.run) }) // not under c.mu
	})
}

// source returns the pseudo partition id by which targets deduplicate the share's dead letters.
// No real partition has it.
func (h *handle) source() record.PartitionID {
	return 1<<63 | record.PartitionID(h.id)<<16 | record.PartitionID(h.part.Shard())
}

func (t *transfer) run() {
	var letters []shard.Letter
	for size := 0; len(letters) < len(t.deaths) && size < transferBytes; {
		l, err := t.checkedLetter(t.deaths[len(letters)])
		if len(letters) > 0 && (err != nil || !l.MayFollow(&letters[0])) {
			break // the earlier letters can still be sent
		}
		if err != nil {
			t.end(err)
			return
		}
		l.Number = t.c.shard.LetterNumber(l.Number)
		letters = append(letters, l)
		size += len(l.Record.Key) + len(l.Record.Value)
		for name, value := range l.Record.Headers.All() {
			size += len(name) + len(value)
		}
	}
	t.c.Letters.SendLetters(t.source(), letters, t.counted, func(deliveries []lease.Delivery, err error) {
		if err != nil {
			t.end(err)
			return
		}
		t.settle(letters, deliveries)
	})
}

// settle settles the records of the dead letters that have been sent.
func (t *transfer) settle(letters []shard.Letter, deliveries []lease.Delivery) {
	for i, d := range deliveries {
		switch {
		case d != lease.Delivery{}:
		case letters[i].AtLeastOnce:
			t.end(errors.New("the target has been deleted"))
			return
		default:
			deliveries[i] = t.settings.Undelivered()
		}
	}
	cmd := lease.SettleLetters{Share: t.id, Through: t.deaths[len(letters)-1].Number}
	if t.counted {
		cmd.Deliveries = deliveries
	}
	t.c.shard.ProposeOwn(shard.KindShare, cmd.AppendTo(nil), func(_ any, err error) { t.end(err) })
}

// end starts the next transfer or, after an error, retries this one after a pause.
func (t *transfer) end(err error) {
	next := func() {
		t.c.mu.Lock()
		defer t.c.mu.Unlock()
		if err != nil && !t.stuck && t.share != nil {
			t.c.Node.Log.Warn("dead letters of a share group are waiting", "group", t.group, "partition", t.part.ID(), "reason", err)
		}
		t.sending, t.stuck = false, err != nil
		t.sendLetters()
	}
	if err != nil {
		t.c.Node.Clock.AfterFunc(transferPause, next)
		return
	}
	next()
}

// checkedLetter is like t.letter, but fails if a target refuses the dead letter.
func (t *transfer) checkedLetter(dead lease.Dead) (shard.Letter, error) {
	l, err := t.letter(dead)
	if err == nil {
		err = t.c.Letters.CheckLetter(&l)
	}
	return l, err
}

// letter returns the dead letter for a record; it has no target if there is nothing to send.
func (t *transfer) letter(dead lease.Dead) (shard.Letter, error) {
	switch from := kafkaTopic(t.part); {
	case from == nil:
		return shard.Letter{}, topic.ErrUnknownPartition
	case t.settings.Letters.Name != "":
		return t.topicLetter(from, dead)
	case !t.settings.DeadLetter: // dead-lettering has since been turned off
		return shard.Letter{}, nil
	}
	rec, err := t.record(dead.Offset)
	if rec == nil {
		return shard.Letter{}, err
	}
	return t.c.Letters.RouteLetter(t.part, &t.settings.Settings, rec, dead)
}

// topicLetter returns the dead letter that KIP-1191 describes. The target topic must have opted
// in: otherwise the right to configure a group would allow writing to any topic.
func (t *transfer) topicLetter(from *shard.Topic, dead lease.Dead) (shard.Letter, error) {
	const consent = "errors.deadletterqueue.group.enable"
	to := t.c.Definitions.Topic(t.settings.Letters.Name)
	if to == nil {
		return shard.Letter{}, fmt.Errorf("there is no topic %q", t.settings.Letters.Name)
	}
	if v, _ := kafkaconfig.Get(to.Config, consent); v != "true" {
		return shard.Letter{}, fmt.Errorf("the topic %q does not have %s=true", to.Name, consent)
	}
	number := int(t.part.Number())
	l := shard.Letter{Number: dead.Number, To: []*shard.Partition{to.Partitions[number%len(to.Partitions)]}}
	l.Record.Timestamp = t.c.Node.Clock.Now().UnixMilli()
	deliveries, why := dead.Attempts, "Offset delivery count exceeded the threshold."
	if dead.Reason == lease.Rejected {
		deliveries, why = dead.Attempts+1, "Offset rejected by client."
	}
	for _, h := range [...][2]string{
		{"topic", from.Name},
		{"partition", strconv.Itoa(number)},
		{"offset", strconv.FormatInt(int64(dead.Offset), 10)},
		{"group", t.group},
		{"delivery.count", strconv.Itoa(int(deliveries))},
		{"message", why},
	} {
		l.Record.Headers.Add("__dlq.errors."+h[0], []byte(h[1]))
	}
	if !t.settings.Letters.CopyRecord {
		return l, nil
	}
	rec, err := t.record(dead.Offset)
	if rec != nil {
		l.Record.Key, l.Record.Value = rec.Key, rec.Value
	}
	return l, err
}

// record returns a dead-lettered record, nil if the log no longer has it or its batch cannot be
// decoded. The batch's other dead-lettered records are cached, so that each batch is decoded
// once.
func (t *transfer) record(o record.Offset) (*record.Record, error) {
	if rec, ok := t.records[o]; ok {
		return rec, nil
	}
	res := shard.Result{NoWait: t.noWait}
	defer res.Release()
	err := t.part.LastReplica().Read(&res, o, t.part.LastReplica().HighWatermark(), 1, true)
	if err == nil {
		err = res.Walk(t.keepDead)
	}
	if errors.Is(err, topic.ErrOffsetOutOfRange) || errors.Is(err, record.ErrInvalid) || errors.Is(err, record.ErrTooLarge) {
		err = nil
	}
	return t.records[o], err
}

func (t *transfer) keepDead(_ *store.Run, h *record.Header, body []byte) error {
	for _, d := range t.deaths {
		if h.BaseOffset <= d.Offset && d.Offset <= h.LastOffset() {
			t.records[d.Offset] = nil
		}
	}
	return h.Records(body, func(r record.Record) error {
		if _, dead := t.records[r.Offset]; dead {
			t.records[r.Offset] = new(r.Clone())
		}
		return nil
	})
}
