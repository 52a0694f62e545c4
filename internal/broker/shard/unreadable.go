package shard

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// Some readers, such as AMQP consumers, cannot be told that their records are unreadable, and just
// wait. So the node remembers each partition's latest failed read of tiered or malformed
// records, for descriptions and health checks.

// ErrMalformed means that a batch is stored as its producer sent it, but that its records cannot be
// decoded (ADR 3). No repair helps, so the operator must delete the batch or move its readers past it.
var ErrMalformed = errors.New("a producer has written a malformed batch")

// failedReadTime is how long a failed read is remembered. A reader that still waits fails again
// sooner.
const failedReadTime = time.Minute

// FailedRead is a read of tiered or malformed records that has failed. It is immutable.
type FailedRead struct {
	Partition *Partition
	// Offset is where the read started.
	Offset record.Offset
	// Err matches store.ErrBucket, store.ErrDamaged or ErrMalformed.
	Err error
	at  time.Duration // on the monotonic clock
}

// IsUnreadable reports whether an error says that records exist, but cannot be read until the
// bucket works again or damage is repaired, or are malformed.
func IsUnreadable(err error) bool {
	return errors.Is(err, store.ErrBucket) || errors.Is(err, store.ErrDamaged) || errors.Is(err, ErrMalformed)
}

// Malformed returns the ErrMalformed for a batch of the partition. It does not wrap the decoder's error,
// which protocols would take for a fault of the reader's request.
func (p *Partition) Malformed(h *record.Header, decoding error) error {
	return fmt.Errorf("%w at offsets %d to %d: to delete it and all earlier records, %s (%s)",
		ErrMalformed, h.BaseOffset, h.LastOffset(), p.HowToDelete(h.LastOffset()+1), decoding.Error())
}

// NoteRead records the outcome of a read from an offset.
func (p *Partition) NoteRead(from record.Offset, err error) {
	n := p.shard.node
	if IsUnreadable(err) {
		n.failedReads.Store(p.id, &FailedRead{p, from, err, n.Clock.Mono()})
	} else if f := p.FailedRead(); err == nil && f != nil && f.Offset == from {
		n.failedReads.CompareAndDelete(p.id, f)
	}
}

// FailedRead returns the partition's latest failed read, or nil if there was none recently, or if
// its records have been read or deleted since. Any goroutine may call it.
func (p *Partition) FailedRead() *FailedRead {
	n := p.shard.node
	v, _ := n.failedReads.Load(p.id)
	f, ok := v.(*FailedRead)
	if b, _ := p.LastBounds(); !ok || f.Offset < b.Start || n.Clock.Mono()-f.at >= failedReadTime {
		return nil
	}
	if r := p.Replica(); r != nil && len(r.Tiered()) == 0 && !errors.Is(f.Err, ErrMalformed) {
		return nil
	}
	return f
}

// FailedReads returns the FailedRead of each partition that has one, ordered by partition id.
func (n *Node) FailedReads() (all []*FailedRead) {
	for _, v := range n.failedReads.Range {
		if f, ok := v.(*FailedRead); ok && f.Partition.FailedRead() != nil {
			all = append(all, f)
		}
	}
	slices.SortFunc(all, func(a, b *FailedRead) int { return cmp.Compare(a.Partition.id, b.Partition.id) })
	return all
}

// HowToDelete implements store.Owner. Only objects that Kafka clients see can be trimmed by offset.
func (p *Partition) HowToDelete(below record.Offset) string {
	t := p.Topic()
	if t == nil {
		return fmt.Sprintf("delete the records below offset %d", below)
	}
	t = cmp.Or(t.Spelled, t)
	if !t.Hidden {
		return fmt.Sprintf("run 'polylog topic trim %s -p %d --before %d'", t.Name, p.number, below)
	}
	name := shellWord(t.Name) + " --vhost " + shellWord(t.Tenant)
	if d := t.Definition; d != nil && !d.IsStream() {
		return fmt.Sprintf("delete all ready messages with 'polylog queue purge %s'", name)
	}
	return fmt.Sprintf("delete all but the newest records with 'polylog stream trim %s --keep %d'",
		name, max(p.LastReplica().HighWatermark()-below, 0))
}

// shellWord puts a name in double quotes, unless a shell would take it as it is.
func shellWord(name string) string {
	if strings.ContainsAny(name, " \t\n\"'`$\\!#&()*;<>?[]{|}~") {
		return `"` + strings.NewReplacer(`"`, `\"`, "`", "\\`", `$`, `\$`, `\`, `\\`).Replace(name) + `"`
	}
	return name
}
