package backup

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

func (n *node) wantObstacle(newBases bool, want error) {
	n.w.t.Helper()
	if err := n.backup.Obstacle(n.w.t.Context(), newBases); !errors.Is(err, want) {
		n.w.t.Errorf("the obstacle at node %d is %v, want %v", n.NodeID(), err, want)
	}
}

func TestBucketAsObstacle(t *testing.T) {
	for failure, want := range map[error]error{
		bucket.ErrDenied:      bucket.ErrDenied,
		bucket.ErrNoBucket:    bucket.ErrNoBucket,
		bucket.ErrUnavailable: nil,
	} {
		w, fs := newWorld(t), crashfs.New()
		w.bucket.Fail(failure)
		n := w.open(fs, w.openStore(fs), nil)
		failAndRepair := func() {
			w.until("the failure is known", func() bool { return errors.Is(n.backup.Status().Err, failure) })
			n.wantObstacle(false, want)
			w.bucket.Fail(nil)
			n.wantObstacle(false, nil) // the failure is still recorded
		}
		failAndRepair() // before tier.url is in effect
		w.until("the node has a bucket", n.ready)
		n.cut()
		w.bucket.Fail(failure)
		made := n.request(false)
		failAndRepair()
		w.until("the cut is made", made)
	}
}

// useKey gives a running node another key, as a restart would.
func (n *node) useKey(fill byte) {
	var err error
	n.backup.encryption, err = newEncryption(bytes.Repeat([]byte{fill}, 32))
	n.w.must(err)
}

func TestKeyAsObstacle(t *testing.T) {
	w := newWorld(t)
	w.options.Key = bytes.Repeat([]byte{1}, 32)
	nodes := w.startThree()
	nodes[0].cut()
	leader := nodes[0].leaderOf(record.MetadataShard)
	follower := nodes[leader.NodeID()%3]
	follower.useKey(2)
	follower.wantObstacle(false, nil)
	leader.useKey(2)
	leader.wantObstacle(false, ErrKey)
	leader.wantObstacle(true, nil)
}

func TestNewKeyOnOneNodeIsNotConfirmed(t *testing.T) {
	w := newWorld(t)
	w.options.Key = bytes.Repeat([]byte{1}, 32)
	nodes := w.startThree()
	nodes[0].cut()
	leader := nodes[0].leaderOf(record.MetadataShard)
	follower := nodes[leader.NodeID()%3]
	now := func(newBases bool) error {
		return w.call(w.tick, func(ctx context.Context) error {
			_, err := follower.backup.Now(ctx, newBases)
			return err
		})
	}
	follower.useKey(2)
	w.must(now(false))
	if err := now(true); !errors.Is(err, ErrKeysDiffer) || !strings.Contains(err.Error(), leader.backup.Status().Key.String()) {
		t.Errorf("with one new key: %v", err)
	}
	if err := follower.backup.Status().KeyErr; err == nil || !strings.Contains(err.Error(), "every node") {
		t.Errorf("the advice is %v", err)
	}
	for _, n := range nodes {
		n.useKey(2)
	}
	w.must(now(true))
	w.must(follower.backup.Status().KeyErr)
}
