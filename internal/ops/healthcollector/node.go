package healthcollector

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/cluster/fitness"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/accesscontrol"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/cluster"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/ops/storage"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/state/subject"
	"github.com/polylog-mq/polylog/internal/store"
)

func observeReady(_ context.Context, c *round) (string, error) {
	c.shedding(c.node.Members().Fitness())
	return fmt.Sprintf("%s, up for %s", c.node.Version(), time.Since(c.node.Started()).Round(time.Second)), nil
}

func (c *round) shedding(own fitness.Verdict) {
	if !own.Serves() {
		c.add(health.NotReady, checkObject("ready"), "the server refuses clients, because it %s", own.Predicate())
	}
}

func observeDisk(_ context.Context, c *round) (string, error) {
	if c.node.Members().Fitness().Has(fitness.HungDisk) {
		c.add(health.DiskFailed, c.self, "the disk completes no write, so this node has shed its clients")
	}
	return c.disk(c.broker.Health()), nil
}

func (c *round) disk(h shard.Health) (summary string) {
	free := display.Size(h.Free) + " free of " + display.Size(h.Total)
	switch {
	case h.State == store.Dead:
		c.add(health.DiskFailed, c.self, "the storage has failed: %v", h.Err)
	case h.Forwards:
		c.add(health.DiskFull, c.self, "%s: the disk is full, so only the other nodes store new messages; enlarge it, or delete data", free)
	case h.State == store.DiskFull && h.ResumeAt > h.Free:
		c.add(health.DiskFull, c.self, "%s: messages are refused until %s are free", free, display.Size(h.ResumeAt))
	case h.State == store.DiskFull:
		c.add(health.DiskFull, c.self, "%s: messages are refused", free)
	case h.FollowersFull:
		c.add(health.DiskFull, c.self, "%s, but messages are refused because the disks of other nodes are full; see 'polylog cluster status'", free)
	case h.State == store.DiskWarn:
		c.add(health.DiskLow, c.self, "%s: messages will be refused below %s", free, display.Size(h.FullBelow))
	}
	if h.Unreadable {
		c.add(health.DataUnreadable, c.self, "data in %s is damaged and cannot be read (damaged files: %d); see 'polylog manual operate/damage'",
			h.FirstDamaged, h.Damaged)
	} else if h.Damaged > 0 {
		c.add(health.DataDamaged, c.self, "%s is damaged and is being repaired (damaged files: %d); check the disk", h.FirstDamaged, h.Damaged)
	}
	if h.Total == 0 {
		return "the file system does not report its size"
	}
	return free
}

func observeMemory(_ context.Context, c *round) (string, error) {
	summary := c.memory(c.broker.Health(), c.node.Jobs())
	if problem := BudgetProblem(c.node.Budget().Usage()); problem != "" {
		c.add(health.BudgetExhausted, c.self, "%s: %s", summary, problem)
	}
	used, limit := c.broker.Items.ItemMemory()
	_, _, largest := c.broker.Items.LocalSets()
	c.items(used, limit, largest)
	return summary, nil
}

// memory takes nil for a node without jobs.
func (c *round) memory(h shard.Health, jobs *job.Runtime) (summary string) {
	m := h.Memory
	summary = display.Size(m.Used) + " used"
	if m.Low && !m.Exhausted() {
		summary += ", and memory.refuse-above is 0%"
	} else if m.Limit > 0 {
		summary += " of " + display.Size(m.Limit)
	}
	var suspended []job.Usage
	if jobs != nil {
		suspended = slices.DeleteFunc(jobs.LocalUsage(), func(u job.Usage) bool { return len(u.SuspendedAt) == 0 })
	}
	if h.ForwardsForMemory {
		c.add(health.MemoryFull, c.self, "%s: this node has handed its shards over, and passes its clients' messages on", summary)
	} else if m.Low {
		full := c.add(health.MemoryFull, c.self, "%s: messages are refused", summary)
		if jobs != nil && len(suspended) == 0 {
			if largest := jobs.Suspendable(); largest != nil {
				full.Message += "; the first job to be suspended is " + largest.Name
			}
		}
	}
	if len(suspended) > 0 {
		names := suspended[0].Job.Name
		if len(suspended) > 1 {
			names += fmt.Sprintf(" and %d more", len(suspended)-1)
		}
		c.add(health.JobsSuspended, c.self, "%s: suspended to save memory: %s; give the node more memory, or lower sql.memory", summary, names)
	}
	return summary
}

// items adds each limit of items that is 90 % reached. Sizes are in bytes; a limit of 0 is none.
func (c *round) items(used, limit, largestSet int64) {
	if limit > 0 && used >= limit-limit/10 {
		c.add(health.ItemsNearLimit, c.self, "Redis strings, sorted sets, DynamoDB items and MQTT state take %s of their %s",
			display.Size(uint64(used)), display.Size(uint64(limit)))
	}
	if largestSet >= item.MaxSetBytes-item.MaxSetBytes/10 {
		c.add(health.ItemsNearLimit, c.self, "a sorted set takes %s of its %s (see 'polylog sorted-set list')",
			display.Size(uint64(largestSet)), display.Size(item.MaxSetBytes))
	}
}

func observeCluster(_ context.Context, c *round) (string, error) {
	return c.cluster(new(c.node.Members().Status())), nil
}

func (c *round) cluster(s *membership.Status) (summary string) {
	state, why := s.Health()
	switch mistake := cmp.Or(s.Warning(), s.MissingNode()); {
	case s.Unavailable():
		c.add(health.ClusterUnavailable, health.WholeCluster, "the cluster is unavailable: %s", why)
	case state == membership.HealthDegraded:
		c.add(health.ClusterDegraded, health.WholeCluster, "%s", why)
	case mistake != "":
		c.add(health.ClusterAtRisk, health.WholeCluster, "%s", mistake)
	case state == membership.HealthCopying:
		c.add(health.ClusterCopying, health.WholeCluster, "%s", why)
	case state == membership.HealthAlone:
		return "a single node"
	}
	return fmt.Sprintf("%d nodes; tolerates the loss of one", s.DataNodes())
}

func observeNodes(_ context.Context, c *round) (string, error) {
	return c.nodes(new(c.node.Members().Status())), nil
}

// nodeCodes has the reasons of a verdict that the check "cluster" does not explain.
var nodeCodes = [...]struct {
	reason fitness.Verdict
	code   health.Code
}{
	{fitness.MemoryAlarm, health.NodeLowOnMemory},
	{fitness.HungDisk, health.NodeDiskHung},
	{fitness.LeftBehind, health.NodeLeftBehind},
	{fitness.Flapping | fitness.PoorLink, health.NodeLinkPoor},
	{fitness.CrashLoop, health.NodeCrashLoop},
}

func (c *round) nodes(s *membership.Status) (summary string) {
	for i := range s.Nodes {
		n := &s.Nodes[i]
		node, verdict := health.NodeObject(n.ID), n.Verdict
		if node == c.self {
			verdict &^= fitness.MemoryAlarm | fitness.HungDisk // the checks "memory" and "disk" have them
		}
		for _, x := range nodeCodes {
			if verdict.Has(x.reason) {
				c.add(x.code, node, "node %d %s", n.ID, (verdict & x.reason).Predicate())
			}
		}
	}
	return "no node reports a fault"
}

func observePlacement(_ context.Context, c *round) (string, error) {
	return c.placement(new(c.node.Members().Status())), nil
}

func (c *round) placement(s *membership.Status) (summary string) {
	if n := s.UnderReplicated(); n > 0 {
		c.add(health.ShardsUnderReplicated, health.WholeCluster, "%d of %d shards have fewer than three living replicas",
			n, len(s.Shards)).Amount = int64(n)
	}
	moves := cluster.DescribeMoves(s)
	blocked := map[string][]record.ShardID{} // by the obstacle
	for _, m := range moves {
		if m.State == apitypes.MoveBlocked {
			blocked[m.Why] = append(blocked[m.Why], record.ShardID(m.Shard))
		}
	}
	for why, shards := range blocked {
		c.add(health.MoveBlocked, health.WholeCluster, "%s cannot move (%s)", ops.ShardList(shards), why)
	}
	if len(moves) == 0 {
		return "no shard is moving"
	}
	return fmt.Sprintf("moves under way or waiting: %d", len(moves))
}

func observeClock(_ context.Context, c *round) (string, error) {
	c.Conditions = append(c.Conditions, cluster.ClockConditions(new(c.node.Members().ClockStatus()))...)
	return cluster.ClockIsRight, nil
}

func observeTier(_ context.Context, c *round) (string, error) {
	t, found := storage.ObserveTier(c.node)
	c.Conditions = append(c.Conditions, found...)
	if !t.Enabled {
		return "no object storage", nil
	}
	return fmt.Sprintf("%s in %s", display.Size(uint64(t.Bytes)), t.URL), nil
}

func observeBackup(_ context.Context, c *round) (string, error) {
	b, found := storage.ObserveBackup(c.node)
	c.Conditions = append(c.Conditions, found...)
	if !b.Enabled {
		return "none, because there is no object storage", nil
	}
	return "the newest cut is from " + b.Newest.Format(time.RFC3339), nil
}

func observeCertificates(_ context.Context, c *round) (string, error) {
	return c.certificates(c.node.Listening(), time.Now()), nil
}

func (c *round) certificates(listeners []ops.Listener, now time.Time) (summary string) {
	code, message := ops.FirstExpiry(listeners, now, c.CertificateDays)
	if code != "" {
		c.add(code, c.self, "%s", message)
	}
	return message
}

func observeSchemas(_ context.Context, c *round) (string, error) {
	return c.schemas(c.broker.Registry.Usage()), nil
}

func (c *round) schemas(u subject.Usage) (summary string) {
	if what, used, limit := u.Fullest(); used >= limit-limit/5 {
		c.add(health.RegistryNearLimit, health.WholeCluster,
			"the registry holds %d of at most %d %s; delete unused versions permanently", used, limit, what)
	}
	return fmt.Sprintf("%d versions", u.Versions)
}

func observePermissions(_ context.Context, c *round) (string, error) {
	for _, x := range c.broker.Metadata.Frozen().Obstructions() {
		if len(x.Denials) > 0 { // the rule may have been deleted meanwhile
			c.add(health.DenialObstructs, exchangeObject(metadata.DefaultTenant, x.Topic), "%s", accesscontrol.DescribeObstruction(&x, x.Denials[0]))
		}
	}
	return "no denial stops other users", nil
}
