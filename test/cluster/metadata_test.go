package cluster

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestKafkaClientsSeeTheReplicas: all three nodes keep a partition, and one that is lost
// is not in sync.
func TestKafkaClientsSeeTheReplicas(t *testing.T) {
	t.Parallel()
	servers := three(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(servers[1].Kafka()))
	check(t, err)
	defer client.Close()
	shows := func(inSync, offline []int32) func() bool {
		return func() bool {
			asked := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("orders")}}, AllowAutoTopicCreation: true}
			answer, err := asked.RequestWith(t.Context(), client.SeedBrokers()[0])
			if err != nil || len(answer.Topics[0].Partitions) == 0 {
				return false
			}
			p := answer.Topics[0].Partitions[0]
			slices.Sort(p.ISR)
			return len(p.Replicas) == 3 && p.Replicas[0] == p.Leader && slices.Equal(p.ISR, inSync) && slices.Equal(p.OfflineReplicas, offline)
		}
	}
	eventually(t, "three replicas are in sync", shows([]int32{1, 2, 3}, nil))
	servers[3].Kill()
	eventually(t, "the third is offline", shows([]int32{1, 2}, []int32{3}))
}

// TestEveryReplicaDescribesProducers: kafka-transactions.sh find-hanging asks one broker about
// all partitions that it keeps, also those that it does not lead.
func TestEveryReplicaDescribesProducers(t *testing.T) {
	t.Parallel()
	servers := three(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(servers[1].Kafka()),
		kgo.AllowAutoTopicCreation(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	check(t, err)
	defer client.Close()
	check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	for id := range servers {
		eventually(t, "a replica knows the producer", func() bool {
			asked := &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "orders", Partitions: []int32{0}}}}
			answer, err := asked.RequestWith(t.Context(), client.Broker(int(id)))
			return err == nil && len(answer.Topics[0].Partitions[0].ActiveProducers) == 1
		})
	}
}

// TestOnlyLiveBrokersAreListed: Kafka metadata lists only the brokers that are up. An isolated
// node is the exception: it lists all brokers, so that its clients can find the others.
func TestOnlyLiveBrokersAreListed(t *testing.T) {
	t.Parallel()
	servers := three(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(servers[1].Kafka()))
	check(t, err)
	defer client.Close()
	brokers := func() int {
		answer, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), client.SeedBrokers()[0])
		check(t, err)
		return len(answer.Brokers)
	}
	servers[3].Kill()
	eventually(t, "two brokers are listed", func() bool { return brokers() == 2 })
	servers[2].Kill()
	until(t, servers[1], "alone", func(s *status) bool { return !s.Nodes[1].Alive && s.Leader == 0 })
	// On a slow machine, the node has begun to shed its clients by now.
	answer, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), client.SeedBrokers()[0])
	if err != nil && !shed.MatchString(err.Error()) {
		t.Error(err)
	} else if err == nil && len(answer.Brokers) != 3 {
		t.Errorf("a node without a majority lists %d brokers", len(answer.Brokers))
	}
}

// TestAMemberFindsTheNextCoordinator: the coordinator that the member was given is already down
// when the member first connects, and stays down.
func TestAMemberFindsTheNextCoordinator(t *testing.T) {
	t.Parallel()
	servers := three(t)
	until(t, servers[1], "led by all nodes", spread)
	for _, command := range []string{"produce jobs", "group alter workers -c share.auto.offset.reset=earliest"} {
		if _, errs, code := servers[1].CLI("job\n", strings.Fields(command+" --timeout 2m")...); code != 0 {
			t.Fatal(errs)
		}
	}
	admin, err := kgo.NewClient(kgo.SeedBrokers(servers[1].Kafka()))
	check(t, err)
	defer admin.Close()
	var id uint64
	eventually(t, "the group has a coordinator", func() bool {
		found, err := (&kmsg.FindCoordinatorRequest{CoordinatorKey: "workers"}).RequestWith(t.Context(), admin)
		check(t, err)
		id = uint64(found.NodeID)
		return found.ErrorCode == 0
	})
	coordinator, kill := servers[id].Kafka(), sync.OnceFunc(servers[id].Kill)
	member, err := kgo.NewClient(kgo.SeedBrokers(servers[1+id%3].Kafka()), kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"),
		kgo.MetadataMinAge(50*time.Millisecond), kgo.FetchMaxWait(50*time.Millisecond),
		kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			if address == coordinator {
				kill()
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		}))
	check(t, err)
	defer member.Close()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for member.PollFetches(ctx).NumRecords() == 0 {
		check(t, ctx.Err())
	}
}
