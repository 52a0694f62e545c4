package federation

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// LedgerComponent is the component of the parameters that hold the ledger.
const LedgerComponent = "federation-queues"

// ledger lists the upstream queues that may hold messages for federated exchanges. Only the node that has seen an
// upstream change can move the former queue's messages, because no former password is stored. With the ledger, the next
// node that runs the links can at least report that queue. It is safe for concurrent use.
type ledger struct {
	mu sync.Mutex
	// entries is by key.entryName.
	entries map[string]entry
	// changed has a value when the entries need to be saved.
	changed chan struct{}
}

// entry describes one upstream queue, without secrets.
type entry struct {
	Exchange route.ID `json:"exchange"`
	Upstream string   `json:"upstream"`
	Place    string   `json:"place"`
	Remote   string   `json:"remote"`
	// stranded says why no link takes the queue's messages, or is "".
	stranded string
}

// The values of entry.stranded.
const (
	unreachable = "could not be reached, and keeps the backlog"
	abandoned   = "may keep a backlog"
)

// entryName is the same for the links that use one queue at one address.
func (k key) entryName() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %q %q", k.exchange, k.place, k.remote))
	return hex.EncodeToString(sum[:16])
}

// load starts from the stored entries. Each counts as stranded until update finds its link.
func (l *ledger) load(parameters []metadata.Parameter) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = map[string]entry{}
	for _, p := range parameters {
		if e := (entry{stranded: abandoned}); p.Component == LedgerComponent && json.Unmarshal(p.Value, &e) == nil {
			l.entries[p.Name] = e
		}
	}
}

// update adds the queues of the wanted links, and removes those of deleted links. succeed must have marked the running links.
func (l *ledger) update(running []*member, wanted map[key]terms) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range running {
		name := m.key.entryName()
		_, stays := wanted[m.key]
		switch e, listed := l.entries[name]; {
		case !listed || stays:
		case m.wrong != nil: // its queue is neither moved nor deleted
			e.stranded = abandoned
			l.entries[name] = e
		case !m.superseded.Load() || m.up.cleanup == never:
			delete(l.entries, name)
		}
	}
	inUse, federated := map[string]entry{}, map[key]bool{}
	for k, t := range wanted {
		name := k.entryName()
		_, listed := l.entries[name]
		if other, shared := inUse[name]; k.queue == nil && (listed || t.refusal == "") && (!shared || k.upstream < other.Upstream) {
			inUse[name] = entry{Exchange: k.exchange, Upstream: k.upstream, Place: k.place, Remote: k.remote}
		}
		federated[key{exchange: k.exchange, upstream: k.upstream}] = true
	}
	maps.Copy(l.entries, inUse)
	maps.DeleteFunc(l.entries, func(_ string, e entry) bool { return !federated[key{exchange: e.Exchange, upstream: e.Upstream}] })
}

// save makes the parameters agree with the entries.
func (l *ledger) save(ctx context.Context, b *broker.Broker, parameters []metadata.Parameter) error {
	changes := map[string][]byte{} // nil deletes the parameter
	l.mu.Lock()
	for name, e := range l.entries {
		changes[name], _ = json.Marshal(e) // numbers and strings cannot fail
	}
	l.mu.Unlock()
	for _, p := range parameters {
		switch value, stays := changes[p.Name]; {
		case p.Component != LedgerComponent:
		case !stays:
			changes[p.Name] = nil
		case slices.Equal(value, p.Value):
			delete(changes, p.Name)
		}
	}
	return broker.AwaitContext(ctx, func(done func(error)) {
		saved := shard.Gather(len(changes), done)
		for name, value := range changes {
			if k := (metadata.ParameterKey{Component: LedgerComponent, Name: name}); value == nil {
				b.Metadata.DeleteParameter(shard.NoClient, k, saved)
			} else {
				b.Metadata.PutParameter(shard.NoClient, &metadata.Parameter{Key: k, Value: value}, func(_ bool, err error) { saved(err) })
			}
		}
	})
}

// change edits the entries on behalf of a link or an operator, and has them saved.
func (l *ledger) change(edit func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	edit()
	select {
	case l.changed <- struct{}{}:
	default:
	}
}

// forget removes the queue of a former link.
func (l *ledger) forget(former key) { l.change(func() { delete(l.entries, former.entryName()) }) }

// strand notes that the upstream of a former link is unreachable.
func (l *ledger) strand(former key) {
	l.change(func() {
		if e, listed := l.entries[former.entryName()]; listed {
			e.stranded = unreachable
			l.entries[former.entryName()] = e
		}
	})
}

// dismiss removes the stranded queues that a link warns of.
func (l *ledger) dismiss(k key) {
	l.change(func() {
		maps.DeleteFunc(l.entries, func(_ string, e entry) bool {
			return e.stranded != "" && e.Exchange == k.exchange && e.Upstream == k.upstream
		})
	})
}

// warnings describes the stranded queues, by exchange and upstream, in no order.
func (l *ledger) warnings() map[key][]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := map[key][]string{}
	for _, e := range l.entries {
		if k := (key{exchange: e.Exchange, upstream: e.Upstream}); e.stranded != "" {
			all[k] = append(all[k], fmt.Sprintf("the former upstream %s %s of %q; set uri and exchange back to fetch it, or restart the link to dismiss this",
				strings.TrimSuffix(strings.TrimPrefix(e.Place, "["), "]"), e.stranded, e.Remote))
		}
	}
	return all
}
