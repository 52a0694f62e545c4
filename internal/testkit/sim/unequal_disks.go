package sim

import (
	"math/rand/v2"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A run writes a few megabytes, which is less than a store's reserves. So a disk with a quota reports its
// free space magnified: it is full quotaMargin before the quota, refuses entries at the quota, and always has
// room for a checkpoint. Writes that fail are left to the fault fullDisk.
const (
	fullBelow   = 1 << 30 // the store's threshold for the simulated disks
	quotaMargin = 128 << 10
	leastFree   = 64 << 20
)

// quotaDisk is a node's disk, which reports less free space while the node has a quota.
type quotaDisk struct {
	vfs.FS
	n    *node
	disk *disk
}

// GetDiskUsage implements vfs.FS.
func (d quotaDisk) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	u, err := d.FS.GetDiskUsage(path)
	if free := d.n.free.Load(); free != nil && d.disk.capacity == 0 {
		u.AvailBytes = uint64((*free)(d.disk.stored()))
		u.UsedBytes = u.TotalBytes - u.AvailBytes
	}
	return u, err
}

// stored returns the bytes of the files without the WAL's spare ones, which a running store gives up.
func (d *disk) stored() (bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, dir := range d.dirs {
		for name, f := range dir.now {
			if !strings.HasPrefix(name, "spare-") {
				bytes += f.size()
			}
		}
	}
	return bytes
}

// setQuota lets a node store the given number of further bytes, which may be negative.
func (n *node) setQuota(more int64) {
	quota := n.disk.stored() + more
	n.w.note("node %d may store %d bytes", n.id, quota)
	n.free.Store(new(func(stored int64) int64 {
		return max(fullBelow/2+(quota-stored)*(fullBelow/2/quotaMargin), leastFree)
	}))
}

// varyDisks makes one node's disk after another small or steadily slow, for longer than other faults last.
func (w *world) varyDisks() {
	rng := rand.New(rand.NewPCG(w.o.Seed, 0xd15c))
	w.every(time.Second, w.checkDiscards)
	w.every(35*time.Second, func() {
		n, lasts := w.nodes[rng.IntN(len(w.nodes))], around(rng, 25*time.Second)
		if w.healed {
			return
		}
		w.disturb(lasts)
		if rng.IntN(4) == 0 {
			w.note("the disk of node %d is steadily slow", n.id)
			n.slow = around(rng, 400*time.Millisecond)
			w.after(lasts, func() { n.slow = 0 })
			return
		}
		n.setQuota(rng.Int64N(4*quotaMargin) - 3*quotaMargin)
		w.after(lasts, func() { n.free.Store(nil) })
	})
}

// checkDiscards fails the run if a node's clients use a replica that lacks records of its own state.
func (w *world) checkDiscards() {
	w.alive(func(n *node) {
		for _, id := range w.order {
			p := n.partition(id)
			if p == nil || p.Deleted() || n.dead || n.host.Group(p.Shard()) == nil || n.store.LogStart(id) <= p.LastReplica().LogStartOffset() {
				continue
			}
			w.cover.Discarded++
			if p.Replica() != nil && p.Replica().LogStartOffset() < p.Replica().HighWatermark() {
				w.fail("node %d serves %s from offset %d, and has discarded the records below %d",
					n.id, w.logs[id].name, p.Replica().LogStartOffset(), n.store.LogStart(id))
			}
		}
	})
}
