package sim

import (
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/record"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
)

// Coverage counts the events of a run. A run that passes with too few events proves nothing.
type Coverage struct {
	Acked, Unknown, Refused, Read    int // records
	Resent                           int // batches
	Commits, Rebalances              int
	Handovers                        int // partition handovers in the mixed-protocol group
	Changes                          int // topic changes
	Schemas                          int // registrations
	TxnsCommitted, TxnsAborted       int
	Zombies, Fenced                  int // incarnations of transactional producers
	LeftOut                          int // aborted records skipped by read_committed readers
	Reshards, Rerouted               int // reshards, and puts that a reshard rerouted
	JobResults                       int // records in the sinks of jobs that were checked
	MirroredBatches, MirroredOffsets int // compared with their source; checked against the rule for positions
	Captured, FilesRepeated          int // records that connectors have passed on; files that the S3 sink found uploaded
	SnapshotsResumed, SlotsAhead     int // of the PostgreSQL source
	Evicted, FencedWrites            int // sessions of its earlier tasks; transactions of the PostgreSQL sink
	Jobs, Reclaimed                  int // stream entries acknowledged, and redelivered
	Multis, MultisInDoubt            int // Redis transactions that were checked: acknowledged, and not
	Overwrites                       int // of a key of a Redis transaction that had begun and was in doubt
	Fuzzed                           int // invalid commands from fuzzers
	Faults, Crashes                  int
	LastingFaults, Shed              int // drawn for sick nodes; connections of probes that such nodes closed
	Served, ServedLate               int // operations of probes: all, and those that took over longWait
	Elections                        int // terms with a leader or a candidate
	Snapshots, Installs              int // snapshots fully sent, and installed
	Checkpoints, Rewrites, Freed     int
	Aged                             int // records removed for their age
	Removals                         int // entries of removal histories that were checked
	Untrashed                        int // rounds in which a topic and a queue came back from the trash
	DeviceConnections, Wills         int // of MQTT devices
	ExactMessages                    int // of QoS 2, which they have completed
	KeptIfEmpty, DeletedIfEmpty      int // races that a publish, and that a conditional deletion has won
	Compacted                        int // offsets that readers found compacted away
	Settled                          int // bytes of settled messages dropped by rewrites
	Replacements                     int // members replaced
	Gateways                         int // gateways that joined
	TurnedAway                       int // replaced members that returned and were refused
	Balanced                         int // hand-overs that package membership began
	Upgrades                         int // rises of a cluster's feature level
	RolledBack                       int // disks restored from an old copy
	Growths                          int // from one node to three and back
	Rejoins                          int // replicas that moved to a node that had dropped one of the same shard
	Added, Retirements, Losses       int // nodes of a cluster that scales
	SpreadSeconds, LargestSeconds    int // with more than three nodes, and with the run's most
	Moves, Repairs, Drops            int // replicas
	Discarded                        int // times that a partition was seen with records discarded ahead of its log
	Views                            int // bounds that any node has told
	Delivered, Lent, Cancelled       int // queue messages
	Drained, Annotated               int // drains of credit; deliveries with annotations
	Shared                           int // deliveries to the share group
	Messages, Lost                   int
	Forwarded                        int // messages between brokers and between managers
	Uploads, ObjectsDeleted          int // tiered objects
	ColdLoads                        int // tables and blocks read from the bucket
	LateWrites                       int // puts and deletes that took effect after they had failed
	Cuts, Restores                   int // of the backup

	terms map[record.ShardID]record.Term
}

func (c *Coverage) sawTerm(g record.ShardID, t record.Term) {
	if c.terms == nil {
		c.terms = map[record.ShardID]record.Term{}
	}
	if t > c.terms[g] {
		c.terms[g] = t
		c.Elections++
	}
}

// sawSize counts a second in which the cluster had the given number of nodes, of a run's most.
func (c *Coverage) sawSize(nodes, most int) {
	if nodes > memberstate.Replicas {
		c.SpreadSeconds++
		if nodes >= most {
			c.LargestSeconds++
		}
	}
}

// collect adds the counters of a process that is ending.
func (c *Coverage) collect(p *process) {
	s := p.store.Stats()
	c.Checkpoints += int(s.Checkpoints.Load())
	c.Rewrites += int(s.Rewrites.Load())
	c.Settled += int(s.Settled.Load())
	c.Freed += int(s.FilesFreed.Load())
	c.Installs += int(p.host.Installed())
	if p.backup != nil {
		c.ColdLoads += int(p.broker.Cold().Status().Loads)
	}
}

// counter is one coverage counter. The fields one and many hold the minimum average per run
// that a campaign must reach with one node and with several.
type counter struct {
	name      string
	n         *int
	one, many float64
}

// counters lists the counters with their names and minimums.
func (c *Coverage) counters() []counter {
	return slices.Concat([]counter{
		{"acked", &c.Acked, 500, 500},
		{"unknown", &c.Unknown, 2, 2},
		{"refused", &c.Refused, 1, 1},
		{"read", &c.Read, 1000, 1000},
		{"resent", &c.Resent, 10, 10},
		{"commits", &c.Commits, 50, 50},
		{"rebalances", &c.Rebalances, 2, 2},
		{"handovers", &c.Handovers, 5, 5},
		{"topic changes", &c.Changes, 2, 2},
		{"schemas", &c.Schemas, 1, 1},
		{"transactions committed", &c.TxnsCommitted, 10, 10},
		{"aborted", &c.TxnsAborted, 5, 5},
		{"zombies", &c.Zombies, 1, 1},
		{"fenced", &c.Fenced, 1, 1},
		{"records left out", &c.LeftOut, 50, 50},
		{"reshards", &c.Reshards, 1, 1},
		{"puts rerouted", &c.Rerouted, 1, 1},
		{"stream entries", &c.Jobs, 20, 20},
		{"job results", &c.JobResults, 0, 0},
		{"mirrored batches", &c.MirroredBatches, 0, 0},
		{"mirrored offsets", &c.MirroredOffsets, 0, 0},
		{"reclaimed", &c.Reclaimed, 2, 2},
		{"Redis transactions", &c.Multis, 0, 0},
		{"in doubt", &c.MultisInDoubt, 0, 0},
		{"overwritten in doubt", &c.Overwrites, 0, 0},
		{"invalid requests", &c.Fuzzed, 10, 10},
		{"faults", &c.Faults, 4, 6},
		{"crashes", &c.Crashes, 2, 6},
		{"elections", &c.Elections, 4, 8},
		{"snapshots", &c.Snapshots, 0, 1},
		{"installs", &c.Installs, 0, 1},
		{"checkpoints", &c.Checkpoints, 4, 10},
		{"rewrites", &c.Rewrites, 1, 2},
		{"files freed", &c.Freed, 1, 2},
		{"aged out", &c.Aged, 20, 20},
		{"removals checked", &c.Removals, 0, 0},
		{"rounds through the trash", &c.Untrashed, 0, 0},
		{"MQTT connections", &c.DeviceConnections, 0, 0},
		{"MQTT messages of QoS 2", &c.ExactMessages, 0, 0},
		{"wills", &c.Wills, 0, 0},
		{"queues kept by a late message", &c.KeptIfEmpty, 0, 0},
		{"queues deleted as empty", &c.DeletedIfEmpty, 0, 0},
		{"compacted away", &c.Compacted, 500, 500},
		{"settled bytes", &c.Settled, 100, 100},
		{"replacements", &c.Replacements, 0, 0.2},
		{"gateways", &c.Gateways, 0, 0},
		{"turned away", &c.TurnedAway, 0, 0.1},
		{"leaders balanced", &c.Balanced, 0, 4},
		{"upgrades", &c.Upgrades, 0, 0},
		{"rolled back", &c.RolledBack, 0, 0},
		{"growths", &c.Growths, 0.1, 0},
		{"seconds above 3 nodes", &c.SpreadSeconds, 0, 0},
		{"seconds at full size", &c.LargestSeconds, 0, 0},
		{"nodes added", &c.Added, 0, 0},
		{"nodes retired", &c.Retirements, 0, 0},
		{"nodes abandoned", &c.Losses, 0, 0},
		{"moves", &c.Moves, 0, 0},
		{"repairs", &c.Repairs, 0, 0},
		{"discards seen", &c.Discarded, 0, 0},
		{"rejoins", &c.Rejoins, 0, 0},
		{"replicas dropped", &c.Drops, 0, 0},
		{"views", &c.Views, 0, 0},
		{"messages", &c.Messages, 0, 5000},
		{"messages lost", &c.Lost, 0, 100},
		{"forwarded", &c.Forwarded, 0, 100},
	}, c.queueCounters(), c.tierCounters(), c.connectorCounters(), c.livenessCounters())
}

func (c *Coverage) queueCounters() []counter {
	return []counter{
		{"delivered", &c.Delivered, 50, 50},
		{"lent", &c.Lent, 5, 5},
		{"credit drains", &c.Drained, 2, 2},
		{"annotated", &c.Annotated, 1, 1},
		{"shared", &c.Shared, 20, 20},
		{"cancelled", &c.Cancelled, 0.1, 0.1},
	}
}

func (c *Coverage) tierCounters() []counter {
	return []counter{
		{"objects uploaded", &c.Uploads, 2, 2},
		{"objects deleted", &c.ObjectsDeleted, 0.1, 0.1},
		{"cold loads", &c.ColdLoads, 1, 1},
		{"late writes", &c.LateWrites, 0.05, 0.05},
		{"cuts", &c.Cuts, 0.5, 0.5},
		{"restores", &c.Restores, 0.1, 0.1},
	}
}

func (c *Coverage) connectorCounters() []counter {
	return []counter{
		{"captured", &c.Captured, 0, 0},
		{"table snapshots resumed", &c.SnapshotsResumed, 0, 0},
		{"slots ahead", &c.SlotsAhead, 0, 0},
		{"slot readers evicted", &c.Evicted, 0, 0},
		{"sink writes fenced", &c.FencedWrites, 0, 0},
		{"sink files repeated", &c.FilesRepeated, 0, 0},
	}
}

func (c *Coverage) livenessCounters() []counter {
	return []counter{
		{"lasting faults", &c.LastingFaults, 0, 0},
		{"probes shed", &c.Shed, 0, 0},
		{"probes served", &c.Served, 0, 0},
		{"served after over 10 s", &c.ServedLate, 0, 0},
	}
}

// Add adds another run's counts.
func (c *Coverage) Add(o Coverage) {
	theirs := o.counters()
	for i, f := range c.counters() {
		*f.n += *theirs[i].n
	}
}

// String lists the counters.
func (c Coverage) String() string {
	var b strings.Builder
	for _, f := range c.counters() {
		if b.Len() > 0 {
			b.WriteString(", ")
		}
		fmt.Fprintf(&b, "%d %s", *f.n, f.name)
	}
	return b.String()
}

// minAckedPerMinute is the minimum throughput for a run to count toward coverage.
const minAckedPerMinute = 20

// Short returns why a run did too little to count toward coverage, or "". Runs with
// Options.Mute need no faults.
func (c Coverage) Short(o Options) string {
	switch {
	case o.SQL && c.JobResults == 0:
		return "no query has written a result"
	case o.Mirror && (c.MirroredBatches == 0 || c.MirroredOffsets == 0):
		return "no batch or no offset of the mirror was checked"
	case o.Connect && c.Captured == 0:
		return "no record of a connector was checked"
	case o.MultiOnly && c.Multis == 0:
		return "no Redis transaction was checked"
	case o.Lasting > 0 && c.Served == 0:
		return "no probe was served"
	case o.MQTT && c.Wills == 0:
		return "no will was published"
	case !o.SQL && !o.MQTT && !o.Mirror && !o.Connect && !o.MultiOnly && c.Acked < int(o.Safety.Minutes()*minAckedPerMinute):
		return fmt.Sprintf("only %d records were acknowledged", c.Acked)
	case o.Accounting && c.Removals == 0:
		return "no removal was checked"
	case o.Tiers && (c.Uploads == 0 || c.Restores == 0):
		return "nothing was tiered, or no cut was restored"
	case !o.Mute && c.Faults < int(o.Safety.Minutes()):
		return fmt.Sprintf("only %d faults happened", c.Faults)
	case o.Nodes > 1 && c.Elections < 2:
		return "nobody was elected"
	}
	return ""
}

// scaling holds the minimum averages that differ for a cluster that scales: at most a third of what
// campaigns of four nodes reach, which is the least. The members of a larger cluster change so often
// that fewer faults find the calm that a replacement needs.
var scaling = map[string]float64{
	"nodes added": 1, "nodes retired": 1, "nodes abandoned": 0.1, "moves": 15, "repairs": 1, "rejoins": 3, "replicas dropped": 10,
	"views": 200, "replacements": 0.05, "turned away": 0.02, "seconds above 3 nodes": 50, "gateways": 0.1, "upgrades": 0.03,
}

// Undercovered names an event that was too rare for the given number of runs, "" if there is
// none.
func (c Coverage) Undercovered(nodes, runs int) string {
	for _, f := range c.counters() {
		least := f.one
		if nodes > 1 {
			least = f.many
		}
		if nodes > memberstate.Replicas && scaling[f.name] > 0 {
			least = scaling[f.name]
		}
		if float64(*f.n) < least*float64(runs) {
			return fmt.Sprintf("%d %s in %d runs", *f.n, f.name, runs)
		}
	}
	return ""
}
