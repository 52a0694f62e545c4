//go:build linux

package lifecycle

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kgo"
)

// spaceLeft is the number of bytes that fullDisk leaves for Polylog to fill. It is enough for a
// healthy node.
const spaceLeft = 56 << 20

// fullDisk lets a runaway topic fill one node's disk, which is smaller than the others. Deleting the
// topic must be enough to bring the node back.
func fullDisk(w *world) {
	n, topic := w.victim(), w.temporaryName()
	ballast := n.shrinkDisk()
	n.run("topic create %s -c remote.storage.enable=false", topic)

	var runaway group
	defer runaway.stop()
	runaway.start(w.Context(), topic, func(ctx context.Context) error { return n.fill(ctx, topic) })
	w.await(func() error {
		if !n.refusesMessages() {
			return fmt.Errorf("the health check disk of %s does not become critical; the producer's latest error: %v", n, runaway.latestFailure(topic))
		}
		return nil
	})
	if !w.single() { // the producer still runs, because the node may free some space before another has heard of it
		w.other(n).awaitReport("cluster")
		w.awaitProgress()
	}
	runaway.stop()

	w.other(n).run("topic delete %s", topic)
	w.await(func() error {
		if n.refusesMessages() {
			return fmt.Errorf("the disk of %s stays full after the topic was deleted", n)
		}
		return n.healthy("cluster")
	})
	w.awaitProgress()
	w.check(os.Remove(ballast))
}

// shrinkDisk takes all free space but spaceLeft with a file, and returns the file's path.
func (n *node) shrinkDisk() string {
	var disk syscall.Statfs_t
	n.w.check(syscall.Statfs(n.disk, &disk))
	file, err := os.Create(filepath.Join(n.disk, "ballast"))
	n.w.check(err)
	defer file.Close()
	n.w.check(syscall.Fallocate(int(file.Fd()), 0, 0, int64(disk.Bavail)*disk.Bsize-spaceLeft))
	return file.Name()
}

func (n *node) refusesMessages() bool {
	problems, _ := n.problems("disk") // the callers try again
	return len(problems) > 0 && strings.HasPrefix(problems[0], "disk is critical")
}

// fill writes to a topic while the node has room, so that the larger disks do not fill up too.
func (n *node) fill(ctx context.Context, topic string) error {
	client, err := n.w.kafka(n.w.nodes, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.DisableIdempotentWrite())
	if err != nil {
		return err
	}
	defer client.Close()
	value := make([]byte, 512<<10)
	for err == nil && !n.refusesMessages() {
		err = client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: value, Timestamp: n.w.now()}).FirstErr()
	}
	return err
}
