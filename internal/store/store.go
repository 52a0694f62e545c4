package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/cache"
	"github.com/polylog-mq/polylog/internal/store/checkpoint"
	"github.com/polylog-mq/polylog/internal/store/segment"
	"github.com/polylog-mq/polylog/internal/store/wal"
)

// Options configure a store. FS and Dir are required.
type Options struct {
	FS  vfs.FS
	Dir string

	// WALFileSize is the size of new WAL files. An entry that needs more, up to wal.MaxBody, gets a
	// larger one. The default is wal.DefaultFileSize, or less on a small disk; only the default
	// fits the store's other overheads to the disk too (see sizing).
	WALFileSize int64
	// TailBytes is how many bytes of recent entries are always kept in memory, along with their
	// metadata; default DefaultTailBytes. SetCache allows more.
	TailBytes int64
	// OffHeap keeps the cached entries outside the Go heap; see cache.Options.
	OffHeap bool
	// IdleCPUTime returns a counter of the processor time that the process could have used, and that was left idle.
	// The cache grows with that time. It may be nil, and is called by one goroutine.
	IdleCPUTime func() time.Duration
	// CheckpointBytes is how many bytes may be written to the WAL after a checkpoint before
	// NeedsCheckpoint returns true. It thus bounds the work of recovery. Default
	// DefaultCheckpointBytes.
	CheckpointBytes int64
	// CompactionBytes is the memory for the keys of a partition that is being
	// compacted; default DefaultCompactionBytes.
	CompactionBytes int64
	// WarnBelow and FullBelow are the free bytes of the file system below which the store
	// reports DiskWarn and DiskFull. 0 selects a fraction of the file system's size; see
	// limits.go.
	WarnBelow, FullBelow uint64
	// Rewriting says when level 0 files are rewritten.
	Rewriting Rewriting

	// ScrubRate is how many bytes per second Run verifies; 0 for none. ScrubInterval is the
	// least time from the start of one pass over all files to the start of the next.
	ScrubRate     int64
	ScrubInterval time.Duration
	// FoundDamage, if not nil, is called like the function of OnDamage, but also during Open.
	FoundDamage func()
	// Replicated reports whether a group with the given GroupCut.Conf has other members. For
	// such a group, Open tolerates damage in entries that the checkpoint covers. If Replicated
	// is nil, no group is treated as replicated.
	Replicated func(conf []byte) bool
	// Salt yields random bytes for file salts; default crypto/rand. A
	// simulator injects its own.
	Salt io.Reader
	// Clock drives disk checks and timers; default clock.System.
	Clock clock.Clock
	// Logger defaults to discarding.
	Logger *slog.Logger
}

func (o *Options) defaults() error {
	if o.FS == nil || o.Dir == "" {
		return errors.New("store: a file system and a directory are required")
	}
	set := func(v *int64, def int64) {
		if *v == 0 {
			*v = def
		}
	}
	set(&o.WALFileSize, wal.DefaultFileSize)
	set(&o.TailBytes, DefaultTailBytes)
	set(&o.CheckpointBytes, DefaultCheckpointBytes)
	set(&o.CompactionBytes, DefaultCompactionBytes)
	o.Rewriting.defaults()
	if o.Clock == nil {
		o.Clock = clock.System()
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return nil
}

// Store is the open log of one node. All methods may be called from any goroutine unless they
// say otherwise.
//
// Lock order: scrubber.mu, Store.rewriting, Store.cutting, partition.mu, file.mu, and then the
// leaf locks of the tables, the cache, the logs and the disk state. Only the first three are
// held during file I/O.
type Store struct {
	o      Options
	sizing sizing
	lock   io.Closer
	format format
	db     checkpointDB
	wal    *wal.Log
	cache  *cache.Cache
	reader *segment.Reader

	pieces     pieces
	mappings   mappings
	keptChunks atomic.Int32 // chunks pinned by long-lived results
	resting    resting
	partitions partitionTable
	files      fileTable
	stats      Stats
	disk       disk
	meta       atomicptr.Pointer[Meta]
	closed     atomic.Bool
	dead       atomicptr.Pointer[error]
	debt       atomic.Uint64 // a float64; see Health.Debt

	groupsMu sync.RWMutex
	groups   map[record.ShardID]*Log

	// s.since counts the activity since the last checkpoint: bytes and entries in the WAL, runs
	// in memory, and bytes of records that fell below log start offsets. s.since.compact is set
	// if compaction is waiting for a checkpoint.
	since struct {
		bytes, entries, runs, dead atomic.Int64
		compact                    atomic.Bool
	}

	// The mutex s.cutting serializes checkpoints.
	cutting sync.Mutex
	pending pending
	ballast ballast

	// For makeRoom: the function that deletes a spare WAL file (nil while the WAL is being
	// opened), and the context that bounds waiting for space.
	giveUpSpare atomicptr.Pointer[func() bool]
	running     atomicptr.Pointer[context.Context]
	// s.short is set once a write has failed for lack of space. s.stuck is set once a write has
	// had to wait for space.
	short, stuck atomic.Bool
	// s.durable holds each group's record in the last checkpoint. The map is copy-on-write.
	durableMu sync.RWMutex
	durable   map[record.ShardID]checkpoint.Group

	// The mutex s.rewriting serializes rewrite and compaction steps.
	rewriting   sync.Mutex
	nextSegment atomic.Uint64
	job         *job
	cleaning    *cleaning
	inspection  *inspection
	cleanFirst  bool // compaction runs next, before another rewrite
	surveyed    atomic.Bool
	wake        chan struct{}

	damaged  damagedFiles
	scrubber scrubber
	walFrom  atomic.Uint64 // the first WAL file that recovery would read
	opened   uint64        // time of Open, in Unix ns; see CompactionEpoch
}

// Open opens or creates the data directory and recovers it: the checkpoint,
// then the WAL above it. Errors: ErrLocked, ErrReadOnly, ErrNewerFormat,
// ErrDamaged or *wal.CorruptionError, all wrapped with the path.
func Open(o Options) (*Store, error) {
	fit := o.WALFileSize == 0
	if err := o.defaults(); err != nil {
		return nil, err
	}
	lock, version, err := claim(&o)
	if err != nil {
		return nil, err
	}
	sizes := defaultSizing()
	if fit {
		sizes = o.fitDisks()
	}
	s := &Store{
		o:          o,
		sizing:     sizes,
		lock:       lock,
		cache:      cache.New(cache.Options{Least: o.TailBytes, FileSize: o.WALFileSize, OffHeap: o.OffHeap}),
		reader:     segment.NewReader(o.FS, maxHandles, cacheBytes),
		pieces:     newPieces(o.WALFileSize),
		mappings:   mappings{byFile: map[*file]*mapping{}, ahead: make(chan blockRef, maxMappings)},
		partitions: newPartitionTable(),
		files:      fileTable{byID: map[checkpoint.FileID]*file{}},
		groups:     map[record.ShardID]*Log{},
		durable:    map[record.ShardID]checkpoint.Group{},
		pending: pending{
			files:      map[checkpoint.FileID]checkpoint.File{},
			partitions: map[record.PartitionID]checkpoint.Partition{},
		},
		wake:   make(chan struct{}, 1),
		opened: uint64(o.Clock.Now().UnixNano()),
	}
	s.format.version.Store(version)
	s.weigh()
	if err := s.recover(); err != nil {
		return nil, fmt.Errorf("recovering %s: %w", o.Dir, errors.Join(err, s.close()))
	}
	s.LookAtDisk()
	return s, nil
}

// Err returns nil until the store fails, then ErrDead wrapping the cause.
func (s *Store) Err() error {
	if p := atomicptr.Load(&s.dead); p != nil {
		return *p
	}
	return nil
}

// die marks the store as failed and returns the resulting error.
func (s *Store) die(cause error) error {
	if errors.Is(cause, wal.ErrClosed) {
		return fmt.Errorf("%w: %w", ErrClosed, cause)
	}
	if !errors.Is(cause, ErrDead) {
		cause = fmt.Errorf("%w: %w", ErrDead, cause)
	}
	if atomicptr.CompareAndSwap(&s.dead, nil, &cause) {
		s.o.Logger.Error("the store has failed and acknowledges nothing any more", "error", cause)
	}
	return s.Err()
}

// Log returns a group's Raft log. It creates an empty log for an unknown group.
func (s *Store) Log(g record.ShardID) *Log {
	s.groupsMu.RLock()
	l := s.groups[g]
	s.groupsMu.RUnlock()
	if l != nil {
		return l
	}
	s.groupsMu.Lock()
	defer s.groupsMu.Unlock()
	if l := s.groups[g]; l != nil {
		return l
	}
	l = &Log{s: s, group: g}
	s.groups[g] = l
	return l
}

// Meta returns the identity that Bootstrap wrote, or false if the store is not bootstrapped.
func (s *Store) Meta() (Meta, bool) {
	if m := atomicptr.Load(&s.meta); m != nil {
		return *m, true
	}
	return Meta{}, false
}

// Bootstrap atomically and durably writes a new node's identity and its groups' initial
// state. It fails if the log has entries: that indicates a node that lost its
// checkpoint.
func (s *Store) Bootstrap(m Meta, cuts []GroupCut) error {
	s.cutting.Lock()
	defer s.cutting.Unlock()
	if atomicptr.Load(&s.meta) != nil {
		return ErrBootstrapped
	}
	if s.since.entries.Load() > 0 {
		return s.damage(s.stateDir(), 0, "it knows no node, but the log has entries")
	}
	c, err := s.newCut(cuts, &wal.Position{})
	if err != nil {
		return err
	}
	cm := checkpoint.Meta(m)
	c.Meta = &cm
	if err := s.commit(c); err != nil {
		return err
	}
	atomicptr.Store(&s.meta, &m)
	return nil
}

// Applied returns a group's applied index, term and members from the durable checkpoint.
func (s *Store) Applied(g record.ShardID) (i record.Index, t record.Term, conf []byte, ok bool) {
	s.durableMu.RLock()
	defer s.durableMu.RUnlock()
	d, ok := s.durable[g]
	return d.Applied, d.Term, d.Conf, ok
}

// LoadPages walks over a group's pages of the durable checkpoint in the order
// of their keys. The slices are valid only during the call of yield.
func (s *Store) LoadPages(g record.ShardID, yield func(key, value []byte) error) error {
	return s.explain(s.db.Pages(g, yield))
}

// PagesBetween is LoadPages for the keys in [from, to).
func (s *Store) PagesBetween(g record.ShardID, from, to []byte, yield func(key, value []byte) error) error {
	return s.explain(s.db.PagesBetween(g, from, to, yield))
}

// Close fails queued appends with ErrClosed and closes all files. It writes no
// checkpoint but records the log's end, so that the next start detects truncation. Run
// must have returned. A second call does nothing.
func (s *Store) Close() error {
	if s.closed.Swap(true) {
		return nil
	}
	s.resting.close()
	err := s.noteEnd()
	if err = errors.Join(err, s.close()); err != nil {
		return fmt.Errorf("closing the store: %w", err)
	}
	return nil
}

// noteEnd records the log's end, except on a full disk: Close cannot wait for space.
func (s *Store) noteEnd() error {
	s.cutting.Lock()
	defer s.cutting.Unlock()
	if s.Err() != nil || s.roomLeft(s.stateDir()) < checkpointRoom {
		return nil
	}
	return s.db.Reached(s.reached())
}

func (s *Store) close() (err error) {
	s.rewriting.Lock()
	if s.job != nil {
		s.job.abort()
		s.job = nil
	}
	s.cleaning = nil
	s.rewriting.Unlock()
	s.mappings.close()
	if s.wal != nil {
		err = errors.Join(err, s.wal.Close())
	}
	if s.db != nil {
		err = errors.Join(err, s.db.Close())
	}
	s.reader.Close()
	return errors.Join(err, s.lock.Close())
}
