package redis

import (
	"cmp"
	"errors"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// A delay queue moves a message with one transaction, which adds it to one key and removes it from another. If either
// is a sorted set, those are two commits, and the removal must not succeed while the addition is refused. So the limits
// are checked for the whole transaction before it starts, and no write follows a commit that has failed all the same.

// admitTransaction returns nil if there is room for what a transaction adds. The caller then calls release after the
// last command.
func (s *session) admitTransaction(queue []queued) (release func(), err error) {
	writes, appends := map[item.Key][]item.Operation{}, false
	deleted := map[item.Key]bool{} // since the key's latest write
	for _, q := range queue {
		if q.command.deletesKeys() {
			for _, key := range q.args[1:] {
				deleted[s.itemKey(key)] = true
			}
		}
		appends = appends || q.command.name == "xadd"
		if q.command.onSet == nil {
			continue
		}
		if c := q.command.onSet(q.args); c.refused == "" && writesSet(c.Operation) {
			key := s.itemKey(q.args[1])
			if deleted[key] {
				writes[key] = append(writes[key], item.Operation{Kind: item.RemoveRange, Range: allMembers})
				delete(deleted, key)
			}
			writes[key] = append(writes[key], c.Operation)
		}
	}
	b := s.server.opts.Broker
	if err := b.Alarm(); err != nil && appends {
		return nil, err
	}
	return b.Items.AdmitToSets(writes)
}

// addRefusal returns the permission or limit that an XADD would fail on, or "". It ignores the errors after which
// Redis continues a transaction.
func (s *session) addRefusal(q queued) string {
	var a adds
	at, malformed := a.parse(q.args, true)
	key, fields := q.args[1], q.args[min(at+1, len(q.args)):]
	if malformed != "" || len(fields) < 2 || len(fields)%2 != 0 {
		return ""
	}
	if text := s.trimDenial(&a.trim, key); text != "" {
		return text
	}
	st, is, err := s.find(key)
	switch {
	case err != nil:
	case is == isStream:
		err = s.checkEntry(st, fields)
	case is != nothing || a.dontMake:
	case !s.allows(access.Create, access.Topic, string(key)):
		return refusal(s.principal, "", true)
	default:
		err = topic.ValidateQueueName(string(key))
	}
	if err != nil {
		return errorText(err)
	}
	return ""
}

// checkEntry returns why a stream would refuse an entry, or nil.
func (s *session) checkEntry(st *stream, fields [][]byte) error {
	r, settings := s.packer.Pack(fields), st.part.Settings()
	if settings == nil || settings == st.accepting && !st.checksEntries() && 2*entrySize(&r, fields) < st.largest() {
		return nil
	}
	r.Timestamp = s.now()
	a := s.server.newAdding() // for its builder's memory
	defer s.server.keepAdding(a)
	b := &a.builder
	b.Reset(record.Template(record.None))
	b.Add(r)
	batch, err := b.Batch()
	if err != nil {
		return err
	}
	err = cmp.Or(st.part.MirrorRefusal(), settings.CheckSize(len(batch)),
		st.part.CheckWrite(batch), st.part.CheckSchemas(batch, shard.CurrentSchemas))
	if err == nil {
		st.accepting = settings
	}
	return err
}

// misfits are the errors of a command that does not fit its key's type, value or ids.
var misfits = []error{
	item.ErrWrongType, item.ErrNotInteger, item.ErrOverflow, item.ErrNotFloat, item.ErrNotFinite, broker.ErrIDOrder, broker.ErrNoMoreIDs,
}

// noteFailure halts a running transaction after an error, which may be nil. As in Redis, it continues after misfits.
// Once it has begun, so it does after the other errors that concern only their own command.
func (t *transaction) noteFailure(err error) {
	if t.running && err != nil && !isAny(err, misfits) && (!t.steps.begun() || !isAny(err, ownErrors)) {
		t.halt()
		_ = t.explain(err)
	}
}

var ownErrors = []error{item.ErrResultTooLarge, errChangedSinceRead}

// halt makes a running transaction skip its remaining writes.
func (t *transaction) halt() { t.halted = t.running }

var errHalted = errors.New("not done, because an earlier command of the transaction has failed")

// haltRefusal returns why a command of a transaction is skipped, "" if it is not.
func (t *transaction) haltRefusal(c *command) string {
	switch {
	case !t.halted || !c.has(write) && c.onChannels != access.Produce:
		return ""
	case t.steps.first == t.steps.end: // no finisher runs it
		return errorText(errHalted)
	}
	return errorText(t.explain(errHalted))
}
