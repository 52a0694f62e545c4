package sim

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/items"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// drainKind is a way to read and remove all messages of a key in one transaction.
type drainKind struct {
	name string
	// drain's first command returns the messages. KEY stands for the key.
	drain []string
	isSet bool
}

var drainKinds = []drainKind{
	{"del", []string{"XRANGE KEY - +", "DEL KEY"}, false},
	{"trim", []string{"XRANGE KEY - +", "XTRIM KEY MAXLEN 0"}, false},
	{"pop", []string{"ZPOPMIN KEY 100000", "XADD KEY.drained * value 1"}, true},
}

// lateMessages is how many messages a backlog gets after its last drain can no longer read them.
const lateMessages = 3

// drainer empties a backlog again and again, while a drainProducer fills it. Each drain first increments a counter, so
// that the removal is a later step, and the counter tells at rest whether a drain in doubt has run.
//
// Such a drain may have read any message that was sent before its connection ended, so a further one would excuse
// all losses. The drainer therefore leaves the backlog for a new one, once it has got lateMessages more.
type drainer struct {
	redisClient
	drainKind
	backlogs []*backlog
}

// backlog is a key with its counter of drains.
type backlog struct {
	key string
	// messages are numbered by their index.
	messages []backlogMessage
	drains   int // that were acknowledged
	// last is the connection of the drain that has failed, or nil.
	last *redisConn
	// unseen is set if that drain's client has not seen what it has read.
	unseen bool
	// late counts the acknowledged messages that were sent after last was over.
	late int
}

type backlogMessage struct {
	acknowledged bool
	// due is set if it was acknowledged before the latest drain was sent, and late if it was sent after the last one's
	// connection was over.
	due, late bool
	// read is set if a drain has returned it, and taken if that drain was acknowledged.
	read, taken bool
}

func newDrainer(w *world, kind int) *drainer {
	d := &drainer{redisClient: redisClient{w: w}, drainKind: drainKinds[kind]}
	d.addBacklog()
	return d
}

func (d *drainer) addBacklog() {
	d.backlogs = append(d.backlogs, &backlog{key: fmt.Sprintf("backlog-%s-%d", d.name, len(d.backlogs))})
}

func (d *drainer) current() *backlog { return d.backlogs[len(d.backlogs)-1] }

func (d *drainer) step(next func()) {
	if b := d.current(); b.last != nil && b.late < lateMessages {
		next()
		return
	} else if b.last != nil {
		d.addBacklog()
	}
	var conn *redisConn
	d.transact(func(c *redisConn) []string {
		conn = c
		b := d.current()
		for i := range b.messages {
			b.messages[i].due = b.messages[i].acknowledged
		}
		commands := []string{"INCR " + b.key + ".drains"}
		for _, command := range d.drain {
			commands = append(commands, strings.Replace(command, "KEY", b.key, 1))
		}
		return commands
	}, func(exec reply) {
		if conn != nil {
			d.drained(d.current(), conn, exec)
		}
		next()
	})
}

// drained notes the reply to a drain.
func (d *drainer) drained(b *backlog, conn *redisConn, exec reply) {
	d.w.multi.count(b.key, b.drains+1, exec)
	seen := len(exec.items) > 1 && exec.items[1].succeeded()
	if exec.succeeded() {
		b.drains++
	} else {
		b.last, b.unseen = conn, !seen
	}
	if !seen {
		return
	}
	for _, n := range exec.items[1].numbers() {
		m := &b.messages[n]
		if m.taken {
			d.w.fail("message %d of %s is read again after an acknowledged drain has removed it", n, b.key)
		}
		m.read, m.taken = true, exec.succeeded()
	}
}

func (d *drainer) audit() (commands []string, check func([]reply)) {
	const perBacklog = 3
	for _, b := range d.backlogs {
		read := "XRANGE " + b.key + " - +"
		if d.isSet {
			read = "ZRANGE " + b.key + " 0 -1 WITHSCORES"
		}
		commands = append(commands, read, "GET "+b.key+".drains", "XLEN "+b.key+".drained")
	}
	return commands, func(replies []reply) {
		for i, b := range d.backlogs {
			r := replies[perBacklog*i:]
			d.check(b, r[0].numbers(), r[1].number(), r[2].number())
		}
	}
}

// check checks a backlog by the messages that are left, its counter, and the entries that its drains have added.
func (d *drainer) check(b *backlog, left []int, drains, added int) {
	lastRan := b.last != nil && drains == b.drains+1
	if drains != b.drains && !lastRan {
		d.w.fail("%s counts %d drains, but %d were acknowledged", b.key, drains, b.drains)
	}
	if d.isSet && added != drains {
		d.w.fail("a drain of %s is torn, or a part was repeated: it counts %d drains, which have added %d entries", b.key, drains, added)
	}
	present := map[int]bool{}
	for _, n := range left {
		present[n] = true
	}
	for n, m := range b.messages {
		removable := m.taken || lastRan && (m.read || b.unseen && !m.late)
		switch {
		case present[n] && (m.taken || lastRan && m.due):
			d.w.fail("a drain of %s is torn: it was counted, but has left message %d", b.key, n)
		case !present[n] && m.acknowledged && !removable && m.late:
			d.w.fail("message %d of %s is lost, although it was sent after the last drain's connection had ended", n, b.key)
		case !present[n] && m.acknowledged && !removable:
			d.w.fail("message %d of %s is lost: no drain that was counted has read it", n, b.key)
		}
	}
}

// drainProducer fills a drainer's backlog. Half of its messages take no lock, like those of another protocol or of a
// node that has lost contact, so only the bound of a late removal protects them.
type drainProducer struct {
	redisClient
	d *drainer
}

func (*drainProducer) audit() (commands []string, check func([]reply)) { return nil, nil }

func (p *drainProducer) step(next func()) {
	b := p.d.current()
	n, late := len(b.messages), b.last != nil && b.last.over()
	b.messages = append(b.messages, backlogMessage{late: late})
	done := func(ok bool) {
		p.w.note("message %d of %s is acknowledged: %v", n, b.key, ok)
		b.messages[n].acknowledged = ok
		if ok && late {
			b.late++
		}
		next()
	}
	// A message that waits for the keys of an interrupted drain would hold up those that can overtake it.
	if b.last != nil && b.late == 0 && n%8 != 0 || p.w.clients.IntN(2) == 0 {
		p.w.ask(p.w.servingNode(), 0, func(at *broker.Broker, reply func(func())) {
			p.addWithoutLock(at, b.key, n, func(err error) { reply(func() { done(err == nil) }) })
		}, func() { done(false) })
		return
	}
	command := fmt.Sprintf("XADD %s * value %d", b.key, n)
	if p.d.isSet {
		command = fmt.Sprintf("ZADD %s %d %d", b.key, -n, n)
	}
	p.send(func(*redisConn) []string { return []string{command} }, func(replies []reply) { done(replies[0].succeeded()) })
}

// addWithoutLock adds message n through the broker. A new member has the lowest score, so a pop without a bound takes it.
func (p *drainProducer) addWithoutLock(b *broker.Broker, key string, n int, done func(error)) {
	if p.d.isSet {
		add := item.Operation{Kind: item.Add, Members: []item.Member{{Name: strconv.Itoa(n), Score: float64(-n)}}}
		b.Items.RunOnSet(nil, item.Key{Table: items.RedisTable, Name: key}, nil, []item.Operation{add}, item.MaxResultBytes,
			func(_ []item.Result, err error) { done(err) })
		return
	}
	t := b.Metadata.TopicOf("", key)
	if t == nil {
		done(broker.ErrUnknownTopic)
		return
	}
	var builder record.Builder
	builder.Reset(record.Template(record.None))
	builder.Add(record.Record{Value: []byte(strconv.Itoa(n))})
	batch, _ := builder.Batch() // cannot fail without compression
	t.Partitions[0].AppendAnywhere(&shard.Append{Batch: batch, Done: func(a *shard.Append) { done(a.Err) }})
	b.Help()
}
