package health

import (
	"fmt"
	"slices"
	"time"
)

// droppedKeys is the history of an exchange's Unroutable. An observation shows only the latest key, so several keys
// are followed.
type droppedKeys struct {
	dropped int64
	// at is the time of the latest drop. An observation's own time can be that of a returned or filtered message.
	at, seen time.Time
	keys     []droppedKey // the one that was dropped last is at the end
}

type droppedKey struct {
	key         string
	first, last time.Time
}

func (h *History) droppedKeysOf(u *Unroutable, now time.Time) *droppedKeys {
	d := h.exchanges[u.Object]
	if d == nil {
		d = new(droppedKeys)
		h.exchanges[u.Object] = d
	}
	if now.Before(d.seen) {
		return d
	}
	latest, rose := droppedKey{u.Key, u.At, u.At}, u.Dropped > d.dropped
	d.dropped, d.seen = u.Dropped, now
	if rose {
		d.at = u.At
	}
	d.keys = slices.DeleteFunc(d.keys, func(k droppedKey) bool {
		expired := now.Sub(k.last) >= LossTime
		if k.key == u.Key && !expired {
			latest.first = k.first
		}
		return expired || k.key == u.Key && (rose || u.Routable)
	})
	if rose && !u.Routable && now.Sub(u.At) < LossTime {
		d.keys = append(d.keys[max(len(d.keys)+1-maxKeys, 0):], latest)
	}
	return d
}

// unroutable warns of a key that has been dropped for longer than the limit, until it has a destination or its drops
// have paused for as long. Other drops are often intended, as those of replies to clients that have left.
func (j *judge) unroutable(u *Unroutable) {
	limit, d := j.limit(u.Object), j.history.droppedKeysOf(u, j.now)
	if j.now.Sub(d.at) >= NoteTime {
		return
	}
	recent := func(at time.Time) bool { return j.now.Sub(at) < max(limit, 2*Interval) }
	condition := func(key, text string) *Condition {
		c := &Condition{Code: KeyUnroutable, Object: u.Object, Message: u.Object.title() + text, Amount: u.Dropped}
		if key != "" || u.Direct {
			c.Evidence = []Fact{{Name: "routing key", Value: key, Content: true}}
		}
		return c
	}
	if u.Direct {
		for _, k := range d.keys {
			if lasted := k.last.Sub(k.first); lasted >= limit && recent(k.last) {
				text := fmt.Sprintf(" has kept dropping one routing key for %s, most recently %s (%d dropped in all)",
					span(lasted), j.ago(k.last), u.Dropped)
				j.add(condition(k.key, text), k.first)
				return
			}
		}
	}
	f := j.add(condition(u.Key, fmt.Sprintf(" has dropped %d that matched no binding, most recently %s", u.Dropped, j.ago(d.at))), d.at)
	if !recent(d.at) || u.Routable || !j.expected(u.Object) {
		f.Severity = Note
	}
}
