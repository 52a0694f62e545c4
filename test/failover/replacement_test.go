package failover

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/test/harness"
)

// A replacement needs 40 s to copy the ballast, which is longer than clients may wait. The rate applies only to what a
// checkpoint covers, and a node writes one after 256 MiB.
const (
	ballastBytes = 280 << 20
	copyRate     = "7MiB"
)

// storeBallast stores records that cannot be compressed.
func storeBallast(w *world) {
	const topic, recordBytes = "ballast", 512 << 10
	w.command(w.peers[0], "topic", "create", topic, "--partitions", "16")
	c, err := kgo.NewClient(kgo.SeedBrokers(w.peers[0].addresses["kafka"]), kgo.DefaultProduceTopic(topic),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	check(w.t, err)
	defer c.Close()
	var records []*kgo.Record
	for range ballastBytes / recordBytes {
		value := make([]byte, recordBytes)
		_, _ = rand.Read(value) // it never fails
		records = append(records, kgo.SliceRecord(value))
	}
	check(w.t, c.ProduceSync(w.t.Context(), records...).FirstErr())
}

// replace kills the sick node, and starts an empty one in its place. Until that is filled, it must neither be ready nor
// allow another node to stop; afterwards it must do both. The router's count of bytes tells whether it can be filled.
func replace(w *world) injected {
	w.sick.Kill()
	var token string
	harness.Eventually(w.t, func() error {
		out, errs, code := w.peers[0].CLI("", "cluster", "invite")
		if code != 0 {
			return fmt.Errorf("inviting the replacement: %s", errs)
		}
		token = strings.TrimSpace(out)
		return nil
	})
	n := w.start(extraNode, "--cluster-join", token, "--cluster-replace", fmt.Sprint(w.sick.id), "--cluster-move-rate", copyRate)
	unfilled := func() error {
		if received := w.lab.Received(n.id); received >= ballastBytes {
			return fmt.Errorf("the replacement has already received %d MiB", received>>20)
		}
		return nil
	}
	claims := map[string]func() error{
		"it is ready": func() error {
			_, err := n.get(w.balancer.probe.path, 10*time.Second)
			return err
		},
		"another node is safe to stop": func() error { return n.allowsToStop(w.peers[0]) },
	}
	var watchers sync.WaitGroup
	for claim, denied := range claims {
		watchers.Go(func() { w.denyWhile(w.t.Context(), unfilled, claim, denied) })
	}
	return injected{unfilled, func() {
		watchers.Wait()
		for claim, denied := range claims {
			if w.t.Context().Err() != nil { // the test has already failed
				return
			}
			if err := within(time.Minute, denied); err != nil {
				w.t.Errorf("the filled replacement never says that %s: %v", claim, err)
			}
		}
	}}
}

// denyWhile fails the test if the replacement makes a claim while it is unfilled, or is never filled.
func (w *world) denyWhile(ctx context.Context, unfilled func() error, claim string, denied func() error) {
	for over := time.Now().Add(3 * time.Minute); time.Now().Before(over); {
		claimed := denied() == nil
		if unfilled() != nil {
			return
		}
		if claimed {
			w.t.Errorf("with %d of %d MiB, the replacement says that %s", w.lab.Received(extraNode)>>20, ballastBytes>>20, claim)
			return
		}
		if !pause(ctx, retryInterval) {
			return
		}
	}
	w.t.Errorf("the replacement has received only %d of %d MiB", w.lab.Received(extraNode)>>20, ballastBytes>>20)
}

// allowsToStop returns nil if the node says that another is safe to stop.
func (n *node) allowsToStop(other *node) error {
	var answer apitypes.SafeToStop
	if err := n.getJSON(fmt.Sprintf("/v1/cluster/nodes/%d/safe-to-stop", other.id), &answer); err != nil {
		return err
	}
	if !answer.Safe {
		return fmt.Errorf("%+v", answer)
	}
	return nil
}
