package sim

import (
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/membership"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
)

// Options fully determine a run. Derive computes most fields from the seed, and the caller may
// override any of them.
type Options struct {
	Seed uint64
	// Nodes is the number of nodes with data. Above three it is the most that the cluster is to have:
	// the operator then adds, retires and loses nodes, and Start is their number at the start.
	Nodes, Start int
	// Gateways is the number of gateways that join a cluster of several nodes.
	Gateways int
	// Safety is the virtual duration of the phase with faults. Liveness is how long the healed
	// cluster may take to answer all requests and converge.
	Safety, Liveness time.Duration
	// Lasting is the virtual duration of the lasting faults between those two phases, 0 for none; see OnlyLiveness.
	Lasting time.Duration
	// Drop lists the faults of the plan, by number, that are left out; Mute
	// leaves out all of them.
	Drop []int
	Mute bool
	// Trace receives a readable log of events; it may be nil.
	Trace io.Writer
	// Progress, if not nil, receives a line about the cluster every progressEvery.
	Progress io.Writer
	// scenario names the scenario, if the run is one.
	scenario string

	// The fields below are derived from the seed.

	Shards          int
	WALFile         int64
	Tail            int64
	Cache           int64 // the limit of the cache of recent records, beyond Tail
	Checkpoint      int64 // bytes of WAL between checkpoints
	GroupBytes      int64 // proposal bytes above which a group is busy; 0: default
	KeepLog         uint64
	Producers       int
	Plain           int // producers without sequence numbers
	Readers         int
	Members         int // consumer group members
	ShareConsumers  int // workers of the share group
	MixedMembers    int // members of a group that changes its protocol
	Admins          int
	Fuzzers         int
	Putters         int // writers of a topic that is resharded during the run
	TxnProducers    int
	Keyed           int           // producers of a compacted topic
	Queues          int           // number of queues besides "jobs"; 0 disables all queues
	Streams         bool          // clients of Redis' streams
	SortedSets      bool          // clients of a sorted set
	Multi           bool          // clients of Redis transactions
	MultiOnly       bool          // see OnlyMulti
	MQTT            bool          // see OnlyMQTT
	Trash           bool          // a client of the trash
	IfEmpty         bool          // a client whose publishes race with conditional deletions
	Schemas         bool          // a client of the schema registry
	Jobs            bool          // jobs and their clients
	SQL             bool          // see OnlySQL
	Chains          bool          // see OnlyChains
	Mirror          bool          // see OnlyMirror
	Connectors      bool          // connectors and their outside systems
	Connect         bool          // see OnlyConnectors
	Accounting      bool          // see OnlyAccounting
	Pace            time.Duration // mean time between two sends of a producer
	NetDelay        time.Duration // maximum network delay
	Loss, Duplicate float64
	SyncTime        time.Duration // maximum duration of a sync
	Survival        float64       // probability that an unsynced sector survives a crash
	FaultEvery      time.Duration
	Grows           bool // from one node to three, and back to one
	UnequalDisks    bool // see varyDisks
	Loops           int  // how many loops drive a node's shards, as on a machine with twice as many cores; 0 means 1
	Overlap         bool // the WAL uses direct I/O, and its writes overlap
	// Racks is the number of racks, 0 if the nodes name none. RepairAfter and Manual are those of
	// membership.Options.
	Racks       int
	RepairAfter time.Duration
	Manual      bool
	// load is membership.Options.Load.
	load membership.LoadRules
	// withoutClients leaves a scenario of more than three nodes to its own script.
	withoutClients bool
	// Level is the feature level of the programs that the nodes start with. If Upgrades is set, they
	// get the newest program one by one.
	Level    uint32
	Upgrades bool
	// Pinned makes the hand-overs of package membership fail until the faults are healed, so that
	// leaders stay where the faults put them. In a cluster that scales, a leader whose replica moves
	// away still hands over, or the move could not end.
	Pinned bool

	// Tiers gives the cluster object storage. WithTiers sets it, together with the fields below.
	Tiers           bool
	ObjectBytes     int           // the size of a full tiered object
	LocalBytes      int64         // local.retention.bytes of the topics that are not compacted; 0: not set
	Crowded         bool          // see crowdedDisk
	BucketDelay     time.Duration // maximum latency of the bucket in one direction
	BackupRetention time.Duration
}

// Derive returns the options that a seed determines for the given number of nodes.
func Derive(seed uint64, nodes int) Options {
	rng := rand.New(rand.NewPCG(seed, 0x0b5e55ed))
	one := func(ds ...time.Duration) time.Duration { return ds[rng.IntN(len(ds))] }
	ms := time.Millisecond
	o := Options{
		Seed: seed, Nodes: nodes, Safety: 4 * time.Minute, Liveness: time.Minute,
		Shards:     1 + rng.IntN(3),
		WALFile:    []int64{256 << 10, 512 << 10}[rng.IntN(2)],
		Tail:       []int64{8 << 10, 64 << 10, 1 << 20}[rng.IntN(3)],
		Checkpoint: []int64{32 << 10, 128 << 10, 512 << 10}[rng.IntN(3)],
		KeepLog:    []uint64{1, 1, 16 << 10, 256 << 10}[rng.IntN(4)],
		Producers:  1 + rng.IntN(3), Plain: rng.IntN(2), Readers: 1 + rng.IntN(2), Members: rng.IntN(4),
		Admins: rng.IntN(3), Fuzzers: rng.IntN(2),
		Pace:     one(200*ms, 400*ms, 800*ms),
		NetDelay: one(ms, 10*ms, 60*ms),
		Loss:     []float64{0, 0, 0.01, 0.05}[rng.IntN(4)], Duplicate: []float64{0, 0.01}[rng.IntN(2)],
		SyncTime: one(ms, 5*ms, 30*ms),
		Survival: []float64{0, 0.5, 0.9}[rng.IntN(3)],
		Cache:    map[uint64]int64{0: 1 << 20, 7: 64 << 20}[seed%9],
		Streams:  seed%4 == 1, Schemas: seed%7 == 6, Jobs: seed%11 == 10, SortedSets: seed%8 == 2, Trash: seed%10 == 7, IfEmpty: seed%3 == 2,
		// Elections take seconds, so more frequent faults would prevent all progress.
		FaultEvery:   one(4*time.Second, 8*time.Second, 16*time.Second),
		TxnProducers: rng.IntN(3), Keyed: rng.IntN(3), Queues: rng.IntN(3),
		Grows:          nodes == 1 && rng.IntN(3) == 0,
		Putters:        []int{0, 0, 0, 3}[seed%4],
		Multi:          seed%5 == 0 || seed%5 == 3,
		ShareConsumers: []int{0, 0, 3}[seed%3],
		MixedMembers:   []int{0, 2, 3}[rng.IntN(3)],
		GroupBytes:     []int64{0, 0, 8 << 10}[rng.IntN(3)],
		Level:          memberstate.HighestLevel, Pinned: rng.IntN(4) == 0,
	}
	if nodes > 1 && seed%5 == 0 {
		o.Level, o.Upgrades = memberstate.OldestLevel, true
	}
	o.Overlap = seed%7 == 2 || seed%7 == 5
	o.Loops = []int{1, 1, 2, 4}[seed/3%4]
	o.UnequalDisks = nodes > 1 && seed%17%3 == 2
	if nodes > 1 && seed%6 == 4 {
		o.Gateways = 1 + int(seed/6%2)
	}
	o.RepairAfter = time.Hour
	if o.scales() {
		o.Start, o.Racks, o.Manual = memberstate.Replicas, []int{0, 0, 2, 3, 4}[rng.IntN(5)], rng.IntN(3) == 0
		if !o.Upgrades && rng.IntN(2) == 0 {
			o.Start += rng.IntN(nodes - 2)
		}
		// The shorter time also starts repairs of nodes that return.
		o.RepairAfter, o.Liveness = one(2*time.Second, 15*time.Second), 2*time.Minute
		if seed%7 == 4 { // shards also move for their load
			o.load = quickLoadRules
		}
	}
	if seed%11 == 9 {
		o = o.withConnectors()
	}
	if seed%13 >= 10 {
		return o.WithTiers()
	}
	return o
}

// String lists the options that determine the run.
func (o Options) String() string {
	text := fmt.Sprintf("seed=%d nodes=%d safety=%v shards=%d wal=%d tail=%d cache=%d checkpoint=%d keep=%d busy=%d "+
		"producers=%d plain=%d readers=%d members=%d migrants=%d sharers=%d putters=%d admins=%d careless=%d txns=%d keyed=%d queues=%d pace=%v net=%v loss=%v dup=%v sync=%v survival=%v faults=%v grows=%v level=%d pinned=%v",
		o.Seed, o.Nodes, o.Safety, o.Shards, o.WALFile, o.Tail, o.Cache, o.Checkpoint, o.KeepLog, o.GroupBytes,
		o.Producers, o.Plain, o.Readers, o.Members, o.MixedMembers, o.ShareConsumers, o.Putters,
		o.Admins, o.Fuzzers, o.TxnProducers, o.Keyed, o.Queues, o.Pace, o.NetDelay, o.Loss, o.Duplicate,
		o.SyncTime, o.Survival, o.FaultEvery, o.Grows, o.Level, o.Pinned)
	if o.scales() {
		text += fmt.Sprintf(" start=%d racks=%d repair=%v manual=%v load=%v", o.Start, o.Racks, o.RepairAfter, o.Manual, o.load.Window)
	}
	if o.Lasting > 0 {
		text += fmt.Sprintf(" lasting=%v", o.Lasting)
	}
	if o.Multi {
		text += " multi=true"
	}
	if o.Overlap {
		text += " overlap=true"
	}
	if o.Loops > 1 {
		text += fmt.Sprintf(" loops=%d", o.Loops)
	}
	if o.UnequalDisks {
		text += " disks=unequal"
	}
	if o.Gateways > 0 {
		text += fmt.Sprintf(" gateways=%d", o.Gateways)
	}
	if o.Tiers {
		text += fmt.Sprintf(" objects=%d local=%d crowded=%v bucket=%v", o.ObjectBytes, o.LocalBytes, o.Crowded, o.BucketDelay)
	}
	return text
}

// Command returns the shell command that reproduces the run.
func (o Options) Command() string {
	const command = "go run ./internal/testkit/sim/cmd/polylog-sim "
	if o.scenario != "" {
		return command + "-scenario " + o.scenario + " -trace"
	}
	args := fmt.Sprintf("-seed %d -nodes %d -safety %v", o.Seed, o.Nodes, o.Safety)
	if len(o.Drop) > 0 {
		args += " -drop " + strings.Trim(strings.ReplaceAll(fmt.Sprint(o.Drop), " ", ","), "[]")
	}
	if o.Gateways > 0 {
		args += fmt.Sprintf(" -gateways %d", o.Gateways)
	}
	args += o.focusFlag()
	if o.Tiers {
		args += " -tiers"
	}
	if o.Overlap {
		args += " -overlap"
	}
	if o.Mute {
		args += " -mute"
	}
	return command + args + " -trace"
}

func (o *Options) dropped(n int) bool { return o.Mute || slices.Contains(o.Drop, n) }
