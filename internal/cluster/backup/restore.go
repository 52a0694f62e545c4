package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/tiers"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	state "github.com/polylog-mq/polylog/internal/state/backup"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

var (
	// ErrWhichTimeline reports that a bucket has several timelines, and none was chosen.
	ErrWhichTimeline = errors.New("the bucket has the backups of several timelines")
	// ErrDiskFull reports that the backup does not fit on the disk.
	ErrDiskFull = errors.New("the disk is full")

	errStalled = errors.New("the metadata group makes no progress")
)

// RestoreOptions says what to restore. The first four fields are required.
type RestoreOptions struct {
	// URL is the address of Bucket. It becomes the restored cluster's tier.url.
	URL    string
	Bucket bucket.Bucket
	Clock  clock.Clock
	Logger *slog.Logger
	// Timeline may be 0 if only one timeline has cuts.
	Timeline uint64
	// At selects the newest cut at or before that time. The zero time selects the newest of all.
	At time.Time
	// TakeOver makes the restored cluster the owner of the lost cluster's objects. Without it, the
	// lost cluster's timelines are never changed.
	TakeOver bool
	// Key is Options.Key of the lost cluster.
	Key []byte
	// Rand is the source of the new ids. Default: crypto/rand.Reader.
	Rand io.Reader
	// Downloads is how many objects are read at once. With 1, no goroutine is started. Default: 16.
	Downloads int
	// Progress, if not nil, is called after each object with the bytes read so far and in all.
	Progress func(done, total int64)
	// Retrying, if not nil, is called on any goroutine when a failed call of the bucket will be repeated.
	Retrying func(error)
}

// retrying returns the bucket, whose failed calls are repeated for the given time.
func (o *RestoreOptions) retrying(d time.Duration) bucket.Bucket {
	return bucket.Retry{Clock: o.Clock, For: d, Failed: o.Retrying}.Wrap(bucket.WithTimeout(o.Bucket, callTimeout))
}

// Restore is a restore that has been planned. It is not safe for concurrent use.
type Restore struct {
	// Cut is the cut that is restored, and Bytes the size of its bases and log objects.
	Cut   Cut
	Bytes int64
	// SecretsKey is the key of the access keys' secrets, or nil if the backup does not have it.
	SecretsKey []byte
	// HasAccessKeys is set by Run if the restored cluster has access keys.
	HasAccessKeys bool

	o          RestoreOptions
	from       timeline
	manifest   *manifest
	encryption encryption
	logs       [][]part // parallel to manifest.Positions
	done       int64
}

// PlanRestore chooses the cut and finds its log objects. It changes nothing. Errors: ErrNoCut,
// ErrWhichTimeline, ErrKey, ErrNewerFormat, ErrDamaged, and those of package bucket.
func PlanRestore(ctx context.Context, o RestoreOptions) (r *Restore, err error) {
	o.Rand, o.Downloads = cmp.Or(o.Rand, rand.Reader), cmp.Or(o.Downloads, downloadObjects)
	r = &Restore{o: o, from: timeline{o.retrying(OperatorRetry), o.Timeline}}
	if o.Timeline == 0 {
		if r.from.id, err = onlyTimeline(ctx, r.from.bucket); err != nil {
			return nil, err
		}
	}
	if r.manifest, err = r.from.manifestAt(ctx, o.At); err != nil {
		return nil, err
	}
	if level := r.manifest.level; level > member.HighestLevel {
		return nil, fmt.Errorf("%w: it has feature level %d", ErrNewerFormat, level)
	}
	r.Cut = r.from.describe(r.manifest.listed())
	if err := r.useKey(); err != nil {
		return nil, err
	}
	for i := range r.manifest.Positions {
		p := &r.manifest.Positions[i]
		log, err := r.from.logParts(ctx, p)
		if err != nil {
			return nil, err
		}
		r.logs = append(r.logs, log)
		r.Bytes += int64(p.Base.Bytes)
		for _, o := range log {
			r.Bytes += o.size
		}
	}
	return r, nil
}

// onlyTimeline returns the only timeline that has cuts. It does not choose among several, because
// the newest may be that of a drill.
func onlyTimeline(ctx context.Context, in bucket.Bucket) (uint64, error) {
	cuts, err := List(ctx, in)
	if err != nil {
		return 0, err
	}
	if len(cuts) == 0 {
		return 0, fmt.Errorf("%w in the bucket", ErrNoCut)
	}
	var choices []string
	for rest := cuts; len(rest) > 0; {
		n := slices.IndexFunc(rest, func(c Cut) bool { return c.Timeline != rest[0].Timeline })
		if n < 0 {
			n = len(rest)
		}
		choices = append(choices, fmt.Sprintf("%016x (%s to %s)", rest[0].Timeline, timeText(rest[0].Time), timeText(rest[n-1].Time)))
		rest = rest[n:]
	}
	if len(choices) > 1 {
		return 0, fmt.Errorf("%w: %s", ErrWhichTimeline, strings.Join(choices, ", "))
	}
	return cuts[0].Timeline, nil
}

// useKey checks the key, and decrypts the key of the secrets.
func (r *Restore) useKey() (err error) {
	if r.encryption, err = newEncryption(r.o.Key); err != nil {
		return err
	}
	e, err := r.encryption.forBase(&r.manifest.Positions[0].Base)
	if err != nil || e.aead == nil || len(r.manifest.secretsKey) == 0 {
		return err
	}
	key := r.from.cutKey(r.manifest.listed())
	r.SecretsKey, err = e.aead.Open(nil, nil, r.manifest.secretsKey, []byte(key))
	return damaged(key, err)
}

// Run writes the cut into an empty store, on which nothing else runs. The store then belongs to a
// paused node that is in no cluster, with a new cluster id, node id and timeline. The node replays
// the shards' logs when it starts. Run blocks on the bucket and the disk; after an error the store
// must be discarded. Errors: ErrDiskFull, ErrDamaged, and those of package bucket.
func (r *Restore) Run(ctx context.Context, into *store.Store) error {
	r.from.bucket = r.o.retrying(restoreRetry)
	cluster, err := shard.NewUUID(r.o.Rand)
	if err != nil {
		return err
	}
	timeline, err := newID(r.o.Rand)
	if err != nil {
		return err
	}
	owners := []uint64{r.from.id}
	if r.o.TakeOver { // first, so that the old owner stops deleting
		_, err := r.from.transfer(ctx, timeline, func(owner uint64) bool {
			if owner != nobody { // an earlier restore may have taken the former timelines too
				owners = append(owners, owner)
			}
			return true
		})
		if err != nil {
			return err
		}
	}
	if err := into.RaiseFormat(r.manifest.level); err != nil {
		return err
	}
	if err := into.Bootstrap(store.Meta{Cluster: cluster, Node: r.manifest.lastNode + 1}, nil); err != nil {
		return err
	}
	// The metadata is replayed while the shards are still empty, and so have no member. No shard ever
	// runs without the pause, or with the lost cluster's timeline.
	if err := r.loadGroup(ctx, into, 0); err != nil {
		return err
	}
	former, err := r.startMetadata(ctx, into, timeline)
	if err == nil && r.o.TakeOver {
		err = transferAll(ctx, r.from.bucket, former, owners, timeline)
	}
	for i := 1; i < len(r.manifest.Positions) && err == nil; i++ {
		err = r.loadGroup(ctx, into, i)
	}
	return err
}

// loadGroup writes the base and the log of the manifest's i-th group into the store.
func (r *Restore) loadGroup(ctx context.Context, into *store.Store, i int) error {
	p := &r.manifest.Positions[i]
	e, err := r.encryption.forBase(&p.Base)
	if err != nil {
		return err
	}
	group := replica.Restorer{Store: into, Group: p.Group}
	l := loader{from: r.from, into: into, encryption: e, downloads: r.o.Downloads, loaded: func(bytes int) {
		r.done += int64(bytes)
		if r.o.Progress != nil {
			r.o.Progress(r.done, r.Bytes)
		}
	}}
	if err := l.load(ctx, p, true, r.logs[i], group); err != nil {
		return err
	}
	return group.Finish(p.Term)
}

// loader downloads groups into a store.
type loader struct {
	from       timeline
	into       *store.Store
	encryption encryption
	downloads  int
	// loaded is called with the size of each object.
	loaded func(bytes int)
}

// groupWriter is replica.Restorer or replica.Refiller.
type groupWriter interface {
	Begin(base *store.Import, i record.Index, t record.Term, at replica.BaseTime) error
	Append([]store.Entry) error
}

// load writes a position's base, if asked, and then its log objects.
func (l *loader) load(ctx context.Context, p *state.Position, withBase bool, log []part, group groupWriter) (err error) {
	base := &importer{time: replica.NewBaseTime(p.Base.Time)}
	load := func(o *part, object []byte, err error) error {
		if err != nil {
			return err
		}
		l.into.LookAtDisk()
		if l.into.Health().State == store.DiskFull {
			return ErrDiskFull
		}
		entries, err := o.decode(object, l.encryption, p, base)
		if err = cmp.Or(err, base.err); err != nil {
			return err
		}
		l.loaded(len(object))
		return group.Append(entries)
	}
	if withBase {
		base.to = l.into.NewImport(p.Group)
		defer base.to.Abort()
		err = l.from.download(ctx, l.from.baseParts(p), l.downloads, load)
		if err == nil {
			err = group.Begin(base.to, p.Base.Index, p.Base.Term, base.time)
		}
	}
	if err == nil {
		err = l.from.download(ctx, log, l.downloads, load)
	}
	if err != nil {
		return fmt.Errorf("restoring group %d: %w", p.Group, err)
	}
	return nil
}

// importer is a replica.BaseSink that writes to a store. It keeps its first error.
type importer struct {
	to   *store.Import
	time replica.BaseTime
	err  error
}

func (im *importer) Page(key, value []byte) {
	taken, err := im.time.TakePage(key, value)
	im.err = cmp.Or(im.err, err)
	if im.err == nil && !taken {
		im.err = im.to.AddPages([]store.Page{{Key: key, Value: value}})
	}
}

func (im *importer) LocalStart(p record.PartitionID, o record.Offset) { im.to.SetLocalStart(p, o) }

func (im *importer) Run(run *store.Run, data []byte) {
	if im.err == nil {
		im.err = im.to.Add(*run, data)
	}
}

// startMetadata replays the metadata group on the calling goroutine, gives it the new identity,
// and writes a checkpoint. It returns the earlier timelines.
func (r *Restore) startMetadata(ctx context.Context, st *store.Store, timeline uint64) (former []uint64, err error) {
	var failed error
	host := replica.New(replica.Options{
		Node: r.manifest.lastNode + 1, Store: st, Clock: r.o.Clock, Logger: r.o.Logger, Loops: 1, Fatal: func(err error) { failed = err },
	})
	defer host.Close()
	b, err := broker.Open(broker.Options{
		Store: st, Host: host, Clock: r.o.Clock, Logger: r.o.Logger, Rand: r.o.Rand, Background: func(f func()) { f() },
		Trash: metadata.TrashOptions{Frozen: true},
		// The replayed metadata names the lost cluster's URL, which this node must not contact.
		Tiers: tiers.Options{Open: func(string) (bucket.Bucket, error) { return r.o.Bucket, nil }},
	})
	if err != nil {
		return nil, fmt.Errorf("opening the restored metadata: %w", err)
	}
	b.Tiers.Close() // the replay leaves object storage alone
	defer b.Drain()
	settle := func(succeeded func() bool) error {
		for worked := true; worked && failed == nil && ctx.Err() == nil; {
			worked = host.Step(0)
			worked = st.Flush() || worked
			worked = host.StepWork() || worked
		}
		if err := cmp.Or(failed, ctx.Err()); err != nil || succeeded() {
			return err
		}
		return errStalled
	}
	group, started := host.Group(record.MetadataShard), false
	if err := settle(group.IsLeader); err != nil {
		return nil, fmt.Errorf("replaying the metadata: %w", err)
	}
	b.Metadata.StartRestored(&state.Restore{URL: r.o.URL, Timeline: timeline}, func(err error) { started, failed = true, cmp.Or(failed, err) })
	if err := settle(func() bool { return started }); err != nil {
		return nil, fmt.Errorf("giving the restored cluster its identity: %w", err)
	}
	applied := group.Applied()
	host.StartCheckpoint()
	err = settle(func() bool {
		durable, _, _, _ := st.Applied(record.MetadataShard)
		return durable >= applied
	})
	if err != nil {
		return nil, fmt.Errorf("writing the restored metadata: %w", err)
	}
	r.HasAccessKeys = b.Metadata.HasAccessKeys()
	return b.Metadata.Backup().Former, nil
}
