package redis

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/items"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// A transaction that has begun is never rolled back. So one that may take several commits is refused beforehand if
// one of its writes would be, for a right, a schema or a limit.

// admitExec returns why a transaction is refused, or "". In that case the caller calls release after its last command.
func (s *session) admitExec(t *transaction, locks *transactionLocks) (release func(), refused string) {
	queue := t.queue
	several := s.takesSeveralCommits(queue)
	if several || s.multi.steps.count > 1 {
		refused = s.missingRight(t)
	}
	switch {
	case refused != "":
	case several:
		refused = s.stepsRefusal(queue, locks.waited)
	default:
		return func() {}, ""
	}
	if refused != "" {
		return nil, refused
	}
	release, err := s.admitTransaction(queue)
	if err != nil {
		return nil, errorText(err)
	}
	s.multi.admitted = true
	return release, ""
}

// takesSeveralCommits reports whether a transaction has several writes, other than consecutive ones for one sorted set or for
// the streams of one shard.
func (s *session) takesSeveralCommits(queue []queued) bool {
	if s.multi.steps.count == 0 {
		return false
	}
	queue = queue[slices.IndexFunc(queue, func(q queued) bool { return q.command.has(write) }) : lastWrite(queue)+1]
	if len(queue) == 1 && s.multi.steps.count == 1 || setCommandsAt(queue) == len(queue) {
		return false
	}
	var first *shard.Partition
	for _, q := range queue {
		if !q.command.has(prompt) || !q.command.has(write) {
			return true
		}
		st, is, _ := s.find(q.args[1]) // the command reports an error
		if is != isStream || first != nil && st.part.Shard() != first.Shard() {
			return true
		}
		first = st.part
	}
	return false
}

// missingRight returns the denial of a command that was allowed when it was queued, or "".
func (s *session) missingRight(t *transaction) (text string) {
	changed := t.authorizedAt != s.server.opts.Broker.Metadata.AccessVersion()
	for _, q := range t.queue {
		if changed {
			text = s.commandDenial(q.command, q.args)
		}
		if text == "" && q.stepCount() > 0 && s.lacksFurtherRight(q) {
			text = refusal(s.principal, "", true)
		}
		if text != "" {
			break
		}
	}
	return text
}

// stepsRefusal returns why the server would refuse one of a transaction's steps, or "". If the transaction has waited
// for its locks, their holder may have deleted a stream through another node.
func (s *session) stepsRefusal(queue []queued, waited bool) string {
	// checked has the streams that are up to date, and deleted the keys whose present state does not matter.
	checked, deleted := map[*shard.Partition]bool{}, map[string]bool{}
	sizes := make([]items.ValueSize, 0, 4)
	for _, q := range queue {
		if q.stepCount() == 0 {
			continue
		}
		text := ""
		switch c := q.command; {
		case c.deletesKeys():
			for _, key := range q.args[1:] {
				deleted[string(key)] = true
			}
		case c.name == "xadd" && !deleted[string(q.args[1])]:
			text = s.entryRefusal(q, checked, waited)
		case c.group == stringGroup:
			key, value := s.itemKey(q.args[1]), q.storedValue()
			sizes = append(sizes, items.ValueSize{Key: key, Size: item.SizeOf(key, value)})
			if !fitsItem(q.args[1], value) {
				text = errStringSize
			}
		}
		if text != "" {
			return text
		}
	}
	if err := s.server.opts.Broker.Items.AdmitValues(sizes); err != nil {
		return errorText(err)
	}
	return ""
}

// lacksFurtherRight reports whether a step other than XADD would be denied a right that depends on its options or
// on its key's type, and that queueing it has therefore not checked.
func (s *session) lacksFurtherRight(q queued) bool {
	c, key := q.command, q.key()
	lacks := func(a access.Action) bool { return !s.allows(a, access.Topic, string(key)) }
	lacksFor := func(a access.Action, kinds ...kind) bool {
		holds := func() bool {
			_, is, err := s.find(key)
			return err == nil && slices.Contains(kinds, is)
		}
		return holds() && s.authorize(a, access.Topic, string(key)) != nil && s.refreshKey(key) == nil && holds() && lacks(a)
	}
	has := func(from int, option string) bool {
		return slices.ContainsFunc(q.args[from:], func(arg []byte) bool { return is(arg, option) })
	}
	switch {
	case c.counts(), c.name == "xackdel":
		return lacks(access.Consume)
	case c.onSet != nil:
		return showsMembers(c.onSet(q.args).Operation) && lacks(access.Consume)
	case c.full == "xgroup|create":
		return has(5, "mkstream") && lacksFor(access.Create, nothing)
	case c.has(overriding) && !c.onlyForStreams():
		return lacksFor(access.Delete, isStream, isSortedSet)
	case c.group == stringGroup:
		return c.name == "set" && has(3, "get") && lacks(access.Consume) ||
			c.name != "setnx" && !has(3, "nx") && lacksFor(access.Delete, isSortedSet)
	}
	return false
}

// storedValue returns the string that a write stores, or nil for a counter.
func (q queued) storedValue() []byte {
	switch {
	case q.command.counts():
		return nil
	case q.command.arity == 4: // SETEX and PSETEX
		return q.args[3]
	}
	return q.args[2]
}

// entryRefusal is addRefusal, but catches up with the cluster only if the stream may be new or gone.
func (s *session) entryRefusal(q queued, checked map[*shard.Partition]bool, waited bool) string {
	st, is, err := s.find(q.args[1])
	if err == nil && (is != isStream || waited && !checked[st.part]) && !checked[nil] {
		err = s.refreshKey(q.args[1])
		checked[nil] = is != isStream // one barrier shows all new streams
	}
	if err != nil {
		return errorText(err)
	}
	if is == isStream {
		checked[st.part] = true
	}
	return s.addRefusal(q)
}
