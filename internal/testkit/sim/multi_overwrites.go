package sim

import (
	"fmt"
	"strconv"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

// overwriter repeats a transaction that sets a marker, and then sets or deletes a second key. If one is in doubt and its
// marker can be read, it has begun. The client then overwrites the second key, which must keep that newer value, and goes
// on with other keys.
type overwriter struct {
	redisClient
	sent, generation int
	overwritten      []string
}

const newerValue = "newer"

// doubtful is a transaction whose second key is being overwritten.
type doubtful struct {
	key  string
	conn *redisConn
	// sessions is the world's count of connections between nodes when the transaction was sent.
	sessions uint64
}

func (o *overwriter) step(next func()) {
	o.sent++
	marker := fmt.Sprint("marker-", o.generation)
	t := &doubtful{key: fmt.Sprint("overwritten-", o.generation)}
	o.transact(func(conn *redisConn) []string {
		t.conn, t.sessions = conn, o.w.sessions
		second := "SET " + t.key + " older"
		if o.sent%3 == 0 {
			second = "DEL " + t.key
		}
		return []string{fmt.Sprint("SET ", marker, " ", o.sent), second}
	}, func(exec reply) {
		if t.conn != nil {
			o.w.multi.count(t.key, o.sent, exec)
		}
		if t.conn == nil || exec.succeeded() {
			next()
			return
		}
		o.generation++
		o.read([]string{"GET " + marker}, func(replies []reply) {
			if replies[0].text == strconv.Itoa(o.sent) {
				o.overwrite(t, next)
			} else {
				next()
			}
		})
	})
}

// overwrite sets the transaction's second key until that is acknowledged.
func (o *overwriter) overwrite(t *doubtful, next func()) {
	var at *process
	crashed := t.conn.p.over()
	o.send(func(conn *redisConn) []string {
		at = conn.p
		return []string{"SET " + t.key + " " + newerValue}
	}, func(replies []reply) {
		if !replies[0].succeeded() {
			o.w.after(around(o.w.clients, 50*time.Millisecond), func() { o.overwrite(t, next) })
			return
		}
		// Two running nodes that have lost contact do not exclude each other (ADR 29).
		if from := t.conn.p; crashed || at == from || o.w.linkedSince(from.n, at.n, t.sessions) {
			o.w.note("%s is overwritten at node %d", t.key, at.n.id)
			o.overwritten = append(o.overwritten, t.key)
			o.w.cover.Overwrites++
		}
		next()
	})
}

// linkedSince reports whether two nodes are connected in both directions, by sessions that are not newer than the given one.
func (w *world) linkedSince(a, b *node, session uint64) bool {
	for _, ends := range [][2]record.NodeID{{a.id, b.id}, {b.id, a.id}} {
		if x := w.connections[ends]; x == nil || x.session == 0 || x.session > session || x.broken() {
			return false
		}
	}
	return true
}

func (o *overwriter) audit() (commands []string, check func([]reply)) {
	for _, key := range o.overwritten {
		commands = append(commands, "GET "+key)
	}
	return commands, func(replies []reply) {
		for i, r := range replies {
			if r.text != newerValue {
				o.w.fail("%s is %q: a late step of a transaction has undone a newer write that was acknowledged", o.overwritten[i], r.text)
			}
		}
	}
}
