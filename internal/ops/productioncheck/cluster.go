package productioncheck

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// reviewUsers does not judge the password of guest, who is admitted only where the check loopback fails.
func reviewUsers(_ context.Context, r *review) []apitypes.ReviewFinding {
	if slices.ContainsFunc(r.operator.broker.Metadata.AccessSnapshot().Users(), func(u *access.User) bool {
		return u.Name != access.GuestName
	}) {
		return nil
	}
	return failedFinding("no user has been created", "create an administrator, and a user for each application, with 'polylog user create'")
}

func reviewReplicas(_ context.Context, r *review) []apitypes.ReviewFinding {
	if r.status.DataNodes() < member.Replicas {
		return failedFinding("fewer than three nodes hold data, so nothing fails over", "add nodes with 'polylog cluster invite'")
	}
	if health, why := r.status.Health(); health != membership.HealthOK {
		return failedFinding(why, "follow the advice of 'polylog cluster status'")
	}
	// A node that has just hung still counts as alive in the status.
	if slices.ContainsFunc(r.status.Nodes, func(n membership.NodeStatus) bool { return !n.Gateway && !r.answered(n.ID) }) {
		return r.missing
	}
	return nil
}

func reviewRacks(_ context.Context, r *review) (found []apitypes.ReviewFinding) {
	const advice = "spread the nodes over three racks or zones, and name each node's in cluster.rack"
	if r.status.DataNodes() < member.Replicas {
		return failedFinding("fewer than three nodes hold data, so no rack can be lost", advice)
	}
	racks := map[record.NodeID]string{}
	var unnamed []uint64
	for i := range r.status.Nodes {
		n := &r.status.Nodes[i]
		racks[n.ID] = n.Rack
		if n.Rack == "" && !n.Gateway {
			unnamed = append(unnamed, uint64(n.ID))
		}
	}
	if len(unnamed) > 0 {
		found = failedFinding(nameNodes(unnamed)+": cluster.rack is not set, so replicas may fail together", advice)
		found[0].Nodes = unnamed
	}
	if vital := vitalRacks(r.status.Shards, racks); len(vital) > 0 {
		found = append(found, failedFinding("some shards lose their majority with one rack: "+examples(vital, len(vital)),
			"add nodes in other racks until there are three, and wait for the moves that 'polylog cluster status' shows")...)
	}
	return found
}

// vitalRacks returns the quoted names of the racks without which some shard has no majority.
func vitalRacks(shards []membership.ShardStatus, racks map[record.NodeID]string) []string {
	vital := map[string]bool{}
	for i := range shards {
		voters, votes := shards[i].Voters, map[string]int{}
		for _, v := range voters {
			votes[racks[v]]++
			if racks[v] != "" && 2*votes[racks[v]] >= len(voters) {
				vital[strconv.Quote(racks[v])] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(vital))
}

func reviewBucket(_ context.Context, r *review) (found []apitypes.ReviewFinding) {
	meta := r.operator.broker.Metadata
	backup, allHaveKey := meta.Backup(), !slices.ContainsFunc(r.nodes, func(s nodeSetup) bool { return s.NoBackupKey })
	if allHaveKey && backup.Kept.Count > 0 && backup.Latest.Position(record.MetadataShard).Base.KeyID == 0 {
		found = failedFinding("the newest cut was written without the backup key", "run 'polylog backup now --full'")
	}
	if len(r.status.Nodes) <= 1 && strings.HasPrefix(meta.TierSetting().URL, "file:") { // a cluster's folder is shared
		found = append(found, unknownFinding("the backup is in a folder, which may be lost with this machine",
			"set tier.url to a bucket, unless the folder is on another machine")...)
	}
	return found
}

func reviewUpgrade(_ context.Context, r *review) []apitypes.ReviewFinding {
	level := r.operator.broker.FeatureLevel()
	if level >= member.HighestLevel {
		return nil
	}
	return failedFinding(fmt.Sprintf("the feature level is %d of %d, so some features of this release are off", level, member.HighestLevel),
		"when all nodes are upgraded and you no longer need to go back, run 'polylog cluster finish-upgrade'")
}

func reviewClockSources(_ context.Context, r *review) []apitypes.ReviewFinding {
	if len(r.status.Nodes) > 1 {
		return nil
	}
	return unknownFinding("a single node has no other clock to compare its own with", "make sure that NTP runs, and skip this check")
}
