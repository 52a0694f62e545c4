package load

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// leaderOf returns the address of the leader for connection or partition i.
func (p Produce) leaderOf(i int) string {
	if p.Leaders == nil {
		return p.Addr
	}
	return p.Leaders[(p.FirstPartition+i)%p.Partitions]
}

// CreateReplicated creates a topic with three replicas. When all partitions are writable, it
// returns the address of each partition's leader.
func CreateReplicated(addr, name string, partitions int) (leaders []string, err error) {
	if err := createTopic(addr, name, partitions, 3, nil); err != nil {
		return nil, err
	}
	return Leaders(addr, name, partitions)
}

// Leaders returns the address of each partition's leader, when all partitions are writable.
func Leaders(addr, name string, partitions int) (leaders []string, err error) {
	for began := time.Now(); len(leaders) < partitions; {
		partition := int32(len(leaders))
		leader, err := findLeader(addr, name, partition)
		if err == nil {
			_, err = endOffset(Security{}, leader, name, partition)
		}
		switch {
		case err == nil:
			leaders = append(leaders, leader)
		case time.Since(began) > time.Minute:
			return nil, err
		default:
			time.Sleep(20 * time.Millisecond)
		}
	}
	return leaders, nil
}

// findLeader asks a node for the address of a partition's leader.
func findLeader(addr, topic string, partition int32) (string, error) {
	c, err := dial(addr)
	if err != nil {
		return "", err
	}
	defer func() { _ = c.Close() }()
	req, resp := kmsg.NewPtrMetadataRequest(), kmsg.NewPtrMetadataResponse()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	if err := c.ask(req, 8, resp); err != nil {
		return "", err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			i := slices.IndexFunc(resp.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == p.Leader })
			if p.Partition == partition && i >= 0 {
				return net.JoinHostPort(resp.Brokers[i].Host, fmt.Sprint(resp.Brokers[i].Port)), nil
			}
		}
	}
	return "", fmt.Errorf("%s/%d has no leader", topic, partition)
}

// Probe writes one record to each partition every probeEvery, and looks up the leaders at Addr.
// It retries at the same interval, so it measures the servers' pauses and not a client's
// backoff.
type Probe struct {
	Addr, Topic string
	Partitions  int
}

const probeEvery = 10 * time.Millisecond

// During runs the probe while the function event runs, and afterwards until every partition has
// acknowledged another record. It returns each partition's longest wait for an acknowledgement.
func (p Probe) During(ctx context.Context, event func() error) ([]time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, 6*time.Minute)
	defer cancel()
	longest := make([]time.Duration, p.Partitions)
	var over atomic.Bool
	var all sync.WaitGroup
	for i := range longest {
		all.Go(func() {
			w := prober{
				producer: producer{
					id:      i,
					latency: NewHistogram(),
					load:    Produce{Addr: p.Addr, Topic: p.Topic, Partitions: p.Partitions, Records: 1, Size: 100},
				},
			}
			defer w.hangUp()
			for last := false; !last; time.Sleep(probeEvery) {
				last = over.Load()
				began := time.Now()
				for ; w.send() != nil && ctx.Err() == nil; time.Sleep(probeEvery) {
					w.hangUp()
				}
				longest[i] = max(longest[i], time.Since(began))
			}
		})
	}
	err := event()
	over.Store(true)
	all.Wait()
	return longest, errors.Join(err, ctx.Err())
}

// prober writes to one partition.
type prober struct {
	producer
	conn *conn // to the leader, or nil
}

func (w *prober) send() error {
	if w.conn == nil {
		leader, err := findLeader(w.load.Addr, w.load.Topic, int32(w.id))
		if err != nil {
			return err
		}
		if w.conn, err = dial(leader); err != nil {
			return err
		}
	}
	r, err := w.request()
	if err != nil {
		return err
	}
	if _, err := w.conn.Write(r.next(&w.producer, 0, time.Now())); err != nil {
		return fmt.Errorf("send: %w", err)
	}
	return w.answer(w.conn, time.Now())
}

func (w *prober) hangUp() {
	if w.conn != nil {
		_ = w.conn.Close()
		w.conn = nil
	}
}
