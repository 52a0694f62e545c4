package redis

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// crashingDisk keeps, while it records, what a power cut after each sync would leave.
type crashingDisk struct {
	*vfs.MemFS
	mu        sync.Mutex
	recording bool
	crashes   []*vfs.MemFS
}

func (d *crashingDisk) record(on bool) []*vfs.MemFS {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.recording = on
	return d.crashes
}

func (d *crashingDisk) synced(err error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.recording {
		d.crashes = append(d.crashes, d.CrashClone(vfs.CrashCloneCfg{}))
	}
	return err
}

func (d *crashingDisk) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return crashingFile{f, d}, nil
}

func (d *crashingDisk) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return d.wrap(d.MemFS.Create(name, c))
}

func (d *crashingDisk) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return d.wrap(d.MemFS.OpenReadWrite(name, c, opts...))
}

type crashingFile struct {
	vfs.File
	disk *crashingDisk
}

func (f crashingFile) Sync() error     { return f.disk.synced(f.File.Sync()) }
func (f crashingFile) SyncData() error { return f.disk.synced(f.File.SyncData()) }

// laterClock is two minutes ahead.
type laterClock struct{ clock.Clock }

func (c laterClock) Now() time.Time { return c.Clock.Now().Add(2 * time.Minute) }

// restart returns a client of a node that has started later on a disk.
func restart(t *testing.T, fs vfs.FS) *client {
	c, _ := restartBroker(t, fs)
	return c
}

func restartBroker(t *testing.T, fs vfs.FS) (*client, *broker.Broker) {
	b, end := openBroker(t, fs, func(o *broker.Options) { o.Clock = laterClock{clock.System()} })
	t.Cleanup(end)
	address, _ := serveOver(t, b, b)
	return dial(t, address), b
}

// awaitJob waits until the reply to one of the commands shows the job.
func (c *client) awaitJob(commands ...string) {
	c.tb.Helper()
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); {
		for _, command := range commands {
			if strings.Contains(c.do(strings.Fields(command)...), "job") {
				return
			}
		}
	}
	c.tb.Errorf("the job is lost: none of %q shows it", commands)
}

// streamInAnotherShard creates a stream that does not share the shard of the stream "in", and returns its key.
func streamInAnotherShard(b *broker.Broker, c *client) string {
	for key := "out"; ; key += "x" {
		c.doAll("XGROUP CREATE " + key + " g 0 MKSTREAM")
		if b.Metadata.TopicOf("", key).Partitions[0].Shard() != b.Metadata.TopicOf("", "in").Partitions[0].Shard() {
			return key
		}
	}
}

func TestACrashNeverLosesAMessageThatIsBeingMoved(t *testing.T) {
	const inSet, pending, inStream = "ZRANGE due 0 -1", "XREADGROUP GROUP g c STREAMS in 0", "XRANGE OUT - +"
	for _, move := range []struct{ commands, from, to string }{
		{"ZREM due job;XADD OUT * a job", inSet, inStream},
		{"ZPOPMIN due;ZADD running 1 job", inSet, "ZRANGE running 0 -1"},
		{"DEL due;SETEX kept 1000 job", inSet, "GET kept"},
		{"XACK in g 1-1;XADD OUT * a job", pending, inStream},
		{"XACK in g 1-1;XDEL in 1-1;ZADD retry 1 job", pending, "ZRANGE retry 0 -1"},
	} {
		t.Run(move.commands, func(t *testing.T) {
			disk := &crashingDisk{MemFS: vfs.NewCrashableMem()}
			b, end := openBroker(t, disk)
			t.Cleanup(end)
			address, _ := serveOver(t, b, b)
			c := dial(t, address)
			c.doAll("INCR n", "ZADD due 1 job", "XADD in 1-1 a job", "XGROUP CREATE in g 0", "XREADGROUP GROUP g c STREAMS in >")
			out := strings.NewReplacer("OUT", streamInAnotherShard(b, c))
			disk.record(true)
			c.transact("*", strings.Split(out.Replace(move.commands), ";")...)
			crashes := disk.record(false)
			if len(crashes) < 2 {
				t.Fatalf("the transaction took %d syncs", len(crashes))
			}
			for _, fs := range crashes {
				t.Run("crash", func(t *testing.T) { restart(t, fs).awaitJob(move.from, out.Replace(move.to)) })
			}

			// After the reply the move is final, and so are counters.
			c = restart(t, disk.CrashClone(vfs.CrashCloneCfg{}))
			c.expect(":2", "INCR", "n")
			c.awaitJob(out.Replace(move.to))
			if got := c.do(strings.Fields(move.from)...); strings.Contains(got, "job") {
				t.Errorf("the job is back: %s", got)
			}
		})
	}
}

// The consumer of a moved message may schedule it again before the transaction has ended.
func TestAMemberThatIsPutBackDuringItsMoveStays(t *testing.T) {
	got, c := interleave(t, []string{"ZADD due 1 job"}, []string{"ZREM due job", "XADD out 1-1 a job", "ZCARD last"}, "last", "ZADD due 1 job")
	got += " " + c.do("ZCARD", "due")
	if got != "*3 :1 $3 1-1 :0 :1" {
		t.Errorf("EXEC and ZCARD give %s", got)
	}
}
