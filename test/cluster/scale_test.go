package cluster

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/test/harness"
)

var fullScale = flag.Bool("scale", false, "run the long tests of make scale, and use up to nine nodes instead of four")

// long skips a test unless make scale runs it.
func long(t *testing.T) {
	t.Helper()
	if !*fullScale {
		t.Skip("takes long: make scale runs it")
	}
}

// scaled returns the number of nodes that a test uses, and their flags. Only short runs share the machine.
func scaled(t *testing.T, full uint64) (nodes uint64, flags []string) {
	if *fullScale {
		return full, nil
	}
	t.Parallel()
	return 4, []string{"--data-shards", "4"}
}

// grow adds nodes until the highest id is last.
func grow(t *testing.T, servers map[uint64]*harness.Server, last uint64, joined func(uint64, *harness.Server), flags ...string) {
	t.Helper()
	for id := uint64(len(servers)) + 1; id <= last; id++ {
		servers[id] = join(t, invite(t, servers[2]), flags...)
		joined(id, servers[id])
	}
}

// evenly accepts a healthy cluster at rest, whose shards are spread evenly over the given number of
// living nodes. Spreading a topic, or load, may cost a node up to two replicas more or less than its share.
func evenly(nodes int) func(*status) bool {
	return func(s *status) bool {
		replicas := map[uint64]int{}
		for _, n := range s.Nodes {
			if n.Alive {
				replicas[n.ID] = 0
			}
		}
		for _, shard := range s.Shards[1:] {
			if len(shard.Voters) != 3 || len(shard.Learners) > 0 || shard.Leader != shard.Preferred {
				return false
			}
			for _, id := range shard.Voters {
				replicas[id]++
			}
		}
		share := 3 * (len(s.Shards) - 1) / nodes
		for _, n := range replicas {
			if n < max(share-2, 1) || n > share+2 {
				return false
			}
		}
		return len(replicas) == nodes && s.Health == "ok" && s.Settled && len(s.Moves) == 0
	}
}

// command runs a command that must succeed, and returns its output.
func command(t *testing.T, s *harness.Server, stdin string, args ...string) string {
	t.Helper()
	out, errs, code := s.CLI(stdin, args...)
	if code != 0 {
		t.Fatalf("polylog %s: exit code %d, %s%s", strings.Join(args, " "), code, out, errs)
	}
	return out
}

// retire retires nodes, and waits until their processes have ended.
func retire(t *testing.T, servers map[uint64]*harness.Server, ask *harness.Server, ids ...uint64) {
	t.Helper()
	args := []string{"cluster", "retire", "--timeout", (2 * patience).String()}
	for _, id := range ids {
		args = append(args, strconv.FormatUint(id, 10))
	}
	out := command(t, ask, "", args...)
	for _, id := range ids {
		if !strings.Contains(out, fmt.Sprintf("node %d is retired", id)) {
			t.Errorf("retiring node %d prints %s", id, out)
		}
		eventually(t, fmt.Sprintf("retired node %d exits", id), servers[id].Exited)
	}
}

// wantUndisturbed checks what the AMQP clients have noticed. On an overloaded machine an unplanned
// election can cancel a consumer or repeat a delivery, so only a strict check counts those.
func wantUndisturbed(t *testing.T, messages *queueLoad, strict bool) {
	t.Helper()
	for client := uint64(1); client <= 3; client++ {
		if n := messages.takeNoticed(client); n.closes > n.cancels || n.nacks > 0 || strict && n != (noticed{}) {
			t.Errorf("AMQP client %d noticed %+v", client, n)
		}
	}
}

// TestScalesUpAndDown: three nodes become nine and then three again, under all protocols and a query.
func TestScalesUpAndDown(t *testing.T) {
	most, flags := scaled(t, 9)
	servers := three(t, flags...)
	l := startMixedLoad(t, servers, 1, 2, 3)
	began := time.Now()
	grow(t, servers, most, l.add, flags...)
	st := until(t, servers[most], "spread over all nodes", evenly(int(most)))
	t.Logf("%d shards on %d nodes after %s; the longest pause was %s", len(st.Shards)-1, most, time.Since(began), l.progress())
	if shards := uint64(len(st.Shards) - 1); shards < 2*most {
		t.Errorf("%d nodes have only %d shards", most, shards)
	}
	began = time.Now()
	command(t, servers[most], "", "topic", "create", "late", "--partitions", "32") // some land on the new shards
	t.Logf("a topic of 32 partitions is created in %s", time.Since(began))
	var lines []string
	for i := range 100 {
		lines = append(lines, label(i))
	}
	command(t, servers[most], strings.Join(lines, "\n"), "produce", "late")
	for _, s := range servers {
		command(t, s, "", "check", "placement")
		wantOnce(t, "late", numberPattern.FindAllString(viaAdmin("GET", "/download?name=late", "")(t.Context(), &asker{Server: s}), -1), lines)
	}

	var leaving []uint64
	for id := uint64(4); id <= most; id++ {
		leaving = append(leaving, id)
		l.excuse(id)
	}
	began = time.Now()
	retire(t, servers, servers[1], leaving...)
	until(t, servers[3], "three nodes again", evenly(3))
	t.Logf("three nodes again after %s; the longest pause was %s", time.Since(began), l.progress())
	wantUndisturbed(t, l.messages, *fullScale)
	l.end()
	wantOnce(t, "late", strings.Fields(command(t, servers[2], "", "consume", "late", "--offset", "start", "-n", "100")), lines)
	if _, errs, code := servers[1].CLI("", "cluster", "retire", "3"); code == 0 || !strings.Contains(errs, "add a node first") {
		t.Errorf("retiring one of three nodes: exit code %d, %s", code, errs)
	}
}

// TestRepairsALostNode: the founder of six nodes is killed and never returns. The others take over its
// replicas by themselves, and can then lose another node.
func TestRepairsALostNode(t *testing.T) {
	nodes, flags := scaled(t, 6)
	flags = append(flags, "--cluster-repair-after", "3s")
	servers := three(t, flags...)
	grow(t, servers, nodes, func(uint64, *harness.Server) {}, flags...)
	until(t, servers[2], "spread over all nodes", evenly(int(nodes)))
	l := startMixedLoad(t, servers, 2, 3, nodes)

	l.excuse(1)
	servers[1].Kill()
	began := time.Now()
	until(t, servers[2], "degraded", func(s *status) bool { return s.Health == "degraded" })
	st := until(t, servers[2], "repaired", evenly(int(nodes)-1))
	t.Logf("repaired after %s; the longest pause was %s", time.Since(began), l.progress())
	if slices.Contains(st.Shards[0].Voters, 1) {
		t.Errorf("the lost node still votes in the metadata group: %+v", st.Shards[0])
	}
	command(t, servers[3], "", "check", "placement")
	retire(t, servers, servers[2], 1)
	wantUndisturbed(t, l.messages, false)

	l.end()
	safe(t, servers[2], 3)
	servers[3].Kill()
	l.records.check(servers[2].Kafka())
}

// TestMovesAndRacks: an operator moves a replica, cancels a retirement, and stops a whole rack.
func TestMovesAndRacks(t *testing.T) {
	t.Parallel()
	flags := func(rack string) []string {
		return append([]string{"--cluster-balance", "off", "--cluster-rack", rack}, fewShards...)
	}
	servers := map[uint64]*harness.Server{1: harness.Start(t, append(flags("a"), "--cluster-listen", harness.Reserve(t))...)}
	for i, rack := range []string{"b", "c", "c"} {
		servers[uint64(i)+2] = join(t, invite(t, servers[1]), flags(rack)...)
		if rack == "c" {
			until(t, servers[1], "healthy", func(s *status) bool { return s.Health == "ok" && s.Settled })
		}
	}
	records := produce(t, servers[1].Kafka())
	refused := func(reason string, args ...string) {
		t.Helper()
		if _, errs, code := servers[4].CLI("", append([]string{"cluster"}, args...)...); code == 0 || !strings.Contains(errs, reason) {
			t.Errorf("cluster %v: exit code %d, %s", args, code, errs)
		}
	}
	refused("fewer racks", "move", "1", "--from", "1", "--to", "4")
	refused("no shard 9", "move", "9", "--from", "3", "--to", "4")
	refused("add a node in its rack", "retire", "1")
	refused("ask a node that stays", "retire", "4")
	refused("no node is in that rack", "safe-to-stop", "--rack", "d")
	command(t, servers[2], "", "cluster", "move", "1", "--from", "3", "--to", "4")
	if voters := statusOf(t, servers[2]).Shards[1].Voters; !slices.Equal(voters, []uint64{1, 2, 4}) {
		t.Errorf("after the move, shard 1 has the voters %v", voters)
	}
	records.progress(20)
	kafkaReassignments(t, servers[3])

	eventually(t, "rack c is safe to stop", func() bool {
		_, _, code := servers[1].CLI("", "cluster", "safe-to-stop", "--rack", "c")
		return code == 0
	})
	servers[4].Stop()
	command(t, servers[1], "", "cluster", "retire", "3", "--no-wait")
	a := &asker{Server: servers[1]}
	a.expect(t, viaAdmin("GET", "/v1/health?checks=placement", ""), "cannot move")
	a.expect(t, viaAdmin("GET", "/v1/health?checks=placement", ""), "1 of 3 shards have fewer than three living replicas")
	a.expect(t, viaAdmin("GET", "/metrics", ""), "polylog_cluster_shards_under_replicated 1")
	a.expect(t, viaAdmin("GET", "/cluster", ""), "blocked")
	if out := command(t, servers[1], "", "cluster", "status"); !strings.Contains(out, "retiring") || !strings.Contains(out, "blocked: ") {
		t.Errorf("while a retirement is blocked, the status is:\n%s", out)
	}
	command(t, servers[2], "", "cluster", "retire", "3", "--cancel")
	until(t, servers[1], "without moves", func(s *status) bool { return len(s.Moves) == 0 })
	servers[3].Stop()
	records.progress(20)
	records.end(servers[1].Kafka())
}

// kafkaReassignments asks for reassignments at node 3, which has lost shard 1 to node 4 and still has
// shard 2. Only the present replicas are accepted.
func kafkaReassignments(t *testing.T, s *harness.Server) {
	t.Helper()
	client := kafkaClient(t, []*harness.Server{s})
	var present []kmsg.MetadataResponseTopicPartition
	eventually(t, "Kafka's clients see the move", func() bool {
		got, err := client.SeedBrokers()[0].Request(t.Context(), &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(topic)}}})
		check(t, err)
		present = got.(*kmsg.MetadataResponse).Topics[0].Partitions
		return slices.ContainsFunc(present, func(p kmsg.MetadataResponseTopicPartition) bool { return slices.Contains(p.Replicas, 4) })
	})
	for _, p := range present {
		shard, other := 2, []int32{1, 2, 4}
		if slices.Contains(p.Replicas, 4) {
			shard, other = 1, []int32{1, 2, 3}
		}
		for _, c := range []struct {
			replicas []int32
			err      error
			message  string
		}{
			{p.Replicas, nil, ""},
			{other, kerr.InvalidReplicaAssignment, fmt.Sprintf("polylog cluster move %d ", shard)},
			{[]int32{1, 2, 9}, kerr.InvalidReplicaAssignment, "no node 9"},
			{nil, kerr.NoReassignmentInProgress, "moved"},
		} {
			got, err := client.SeedBrokers()[0].Request(t.Context(), &kmsg.AlterPartitionAssignmentsRequest{
				Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
					{Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: p.Partition, Replicas: c.replicas}}},
				},
			})
			check(t, err)
			answer := got.(*kmsg.AlterPartitionAssignmentsResponse).Topics[0].Partitions[0]
			message := *cmp.Or(answer.ErrorMessage, new(string))
			if err := kerr.ErrorForCode(answer.ErrorCode); !errors.Is(err, c.err) || !strings.Contains(message, c.message) {
				t.Errorf("assigning partition %d from %v to %v: %v, %q", p.Partition, p.Replicas, c.replicas, err, message)
			}
		}
	}
}

// TestMoveRate: a copy at the lowest rate shows its progress in many steps, and a topic that is deleted
// meanwhile does not hold it up.
func TestMoveRate(t *testing.T) {
	long(t)
	t.Parallel()
	flags := []string{"--cluster-balance", "off", "--data-shards", "1"}
	servers := three(t, flags...)
	var values []string
	for i := range 128 {
		random := make([]byte, 96<<10) // so that compression saves little
		_, _ = rand.Read(random)       // it never fails
		values = append(values, fmt.Sprint(i, base64.StdEncoding.EncodeToString(random)))
	}
	for _, name := range []string{"kept", "deleted"} {
		command(t, servers[1], "", "topic", "create", name, "--partitions", "1")
		write(t, servers[1], name, values)
	}
	for id, s := range servers { // a stop writes a checkpoint, so the records are copied in a snapshot
		safe(t, s, id)
		s.Stop()
		s.Restart()
	}
	servers[4] = join(t, invite(t, servers[1]), append(flags, "--cluster-move-rate", "1MiB")...)
	eventually(t, "the new node has reported, and accepts the move", func() bool {
		_, _, code := servers[1].CLI("", "cluster", "move", "1", "--from", "3", "--to", "4", "--no-wait")
		return code == 0
	})
	began := time.Now()
	steps := map[int64]bool{0: true}
	until(t, servers[2], "copying step by step", func(s *status) bool {
		for _, m := range s.Moves {
			steps[m.CopiedBytes] = true
		}
		return len(steps) > 4
	})
	command(t, servers[1], "", "topic", "delete", "deleted", "--permanent")
	until(t, servers[2], "moved", func(s *status) bool { return len(s.Moves) == 0 && slices.Contains(s.Shards[1].Voters, 4) })
	t.Logf("the move took %s", time.Since(began))
	command(t, servers[4], "", "cluster", "drain", "1")
	command(t, servers[4], "", "cluster", "drain", "2")
	until(t, servers[4], "led by the new replica", func(s *status) bool { return s.Shards[1].Leader == 4 })
	wantValues(t, servers[4], "kept", values)
}

// TestUpgradeThenFourthNode: a cluster of the previous release is upgraded under load, gets a fourth
// node before the upgrade is final, and retires its founder.
func TestUpgradeThenFourthNode(t *testing.T) {
	servers := threeReleased(t, "--data-shards", "4")
	records := produce(t, servers[2].Kafka(), servers[3].Kafka())
	for id := uint64(1); id <= 3; id++ {
		safe(t, servers[id%3+1], id)
		restartWith(servers[id], "")
		records.progress(20)
	}
	servers[4] = join(t, invite(t, servers[2]))
	messages := startQueues(t, map[uint64]*harness.Server{1: servers[4], 2: servers[2], 3: servers[3]}, false)
	until(t, servers[4], "spread over four nodes", evenly(4))
	retire(t, servers, servers[2], 1)
	until(t, servers[4], "three nodes again", evenly(3))
	messages.progress(1, 2, 3)
	wantUndisturbed(t, messages, true)
	records.end(servers[4].Kafka())
	messages.end()
}
