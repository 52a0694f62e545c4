package shard

import (
	"cmp"
	"sync"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/state/txn"
)

// txnProducers tracks a partition's transactional producers, for any goroutine: those that
// are enlisted, and those being enlisted, with their waiting batches.
type txnProducers struct {
	mu     sync.Mutex
	epochs map[int64]int16 // of enlisted producers, by producer id
	// joining holds, in order, the batches of producers that are being enlisted.
	joining map[int64][]*Append
}

func (w *txnProducers) add(producer int64, epoch int16) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.epochs == nil {
		w.epochs = map[int64]int16{}
	}
	w.epochs[producer] = epoch
}

func (w *txnProducers) remove(producer int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.epochs, producer)
}

// reset replaces the enlisted producers with those of the given transactions.
func (w *txnProducers) reset(all []topic.Transaction) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.epochs = nil
	if len(all) > 0 {
		w.epochs = make(map[int64]int16, len(all))
	}
	for _, t := range all {
		w.epochs[t.Producer] = t.Epoch
	}
}

// InTransaction returns the partition in the form in which a transaction lists it.
func (p *Partition) InTransaction() txn.Partition {
	t := atomicptr.Load(&p.topic)
	t = cmp.Or(t.Spelled, t) // under its Kafka name
	return txn.Partition{Topic: t.ID, Name: t.Name, Number: p.number, ID: p.id}
}

// AppendIn is Append for a transactional batch whose client did not add the partition
// to the transaction first (KIP-890): the first batch adds it. id is the transactional
// id. It overwrites a.Schemas. Batches appended by one goroutine keep their order. Errors besides those of
// Append: those of state/txn, ErrNotEnlisted.
func (p *Partition) AppendIn(a *Append, id string) {
	h, err := record.ParseHeader(a.Batch)
	if err == nil && (p.ValidatesSchemas() || p.MirrorRefusal() != nil) { // validate now, because the append may continue on a shard's loop
		a.Err = cmp.Or(p.MirrorRefusal(), p.CheckSchemas(a.Batch, a.Schemas))
		if a.Err != nil {
			a.Base, a.LogAppendTime, a.LogStartOffset = -1, -1, -1
			a.Done(a)
			return
		}
		a.Schemas = SkipSchemas
	} else if a.Schemas == CurrentSchemas {
		a.Schemas = LocalSchemas
	}
	w := &p.txnProducers
	w.mu.Lock()
	queue, joining := w.joining[h.ProducerID]
	if epoch, ok := w.epochs[h.ProducerID]; err != nil || ok && !joining && epoch == h.ProducerEpoch {
		w.mu.Unlock()
		p.Append(a)
		return
	}
	if w.joining == nil {
		w.joining = map[int64][]*Append{}
	}
	w.joining[h.ProducerID] = append(queue, a)
	w.mu.Unlock()
	if !joining {
		p.join(id, h.ProducerID, h.ProducerEpoch)
	}
}

// join adds the partition to a transaction and then appends the waiting batches. They
// are logged together with the mark that enlists the producer.
func (p *Partition) join(id string, producer int64, epoch int16) {
	add := &txn.Add{ID: id, Producer: producer, Epoch: epoch, Bumps: true, Partitions: []txn.Partition{p.InTransaction()}}
	p.shard.node.Transactions.Join(add, func(number uint64, err error) {
		w := &p.txnProducers
		w.mu.Lock()
		defer w.mu.Unlock() // held until all are submitted, so that no batch overtakes them
		queue := w.joining[producer]
		delete(w.joining, producer)
		if err == nil {
			m := Mark{Producer: producer, Epoch: epoch, Number: number, Partitions: []record.PartitionID{p.id}}
			p.shard.ProposeOwn(KindMark, m.AppendTo(nil), func(any, error) {})
		}
		for _, a := range queue {
			if err != nil {
				a.Base, a.LogAppendTime, a.LogStartOffset, a.Err = -1, -1, -1, err
				a.Done(a)
				continue
			}
			p.Append(a)
		}
	})
}
