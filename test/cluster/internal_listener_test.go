package cluster

import (
	"context"
	"fmt"
	"maps"
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/pki"
)

// listenerView is the cluster as the clients of one listener should see it.
type listenerView struct {
	// addresses has the nodes with that listener, by id.
	addresses map[int32]string
	options   []kgo.Opt
}

func (v *listenerView) connect(t *testing.T, seed int32) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append(v.options, kgo.SeedBrokers(v.addresses[seed]), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	check(t, err)
	t.Cleanup(c.Close)
	return c
}

func joinHostPort(host string, port int32) string {
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}

// verify asks one node for the brokers and coordinators, and produces to each partition of the topic "orders" that
// has a leader. It expects unavailable partitions and coordinators if and only if a node lacks the listener.
func (v *listenerView) verify(ctx context.Context, c *kgo.Client, nodes int) error {
	seed := c.SeedBrokers()[0]
	metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, seed)
	if err != nil {
		return err
	}
	cluster, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(ctx, seed)
	if err != nil {
		return err
	}
	listed, described := map[int32]string{}, map[int32]string{}
	for _, b := range metadata.Brokers {
		listed[b.NodeID] = joinHostPort(b.Host, b.Port)
	}
	for _, b := range cluster.Brokers {
		described[b.NodeID] = joinHostPort(b.Host, b.Port)
	}
	if !maps.Equal(listed, v.addresses) || !maps.Equal(described, v.addresses) {
		return fmt.Errorf("the brokers are %v in Metadata and %v in DescribeCluster, want %v", listed, described, v.addresses)
	}
	if listed[metadata.ControllerID] == "" || listed[cluster.ControllerID] == "" {
		return fmt.Errorf("the controllers %d and %d are not among %v", metadata.ControllerID, cluster.ControllerID, listed)
	}
	incomplete := len(v.addresses) < nodes
	if err := v.verifyCoordinators(ctx, seed, incomplete); err != nil {
		return err
	}
	for _, topic := range metadata.Topics {
		if *topic.Topic == "orders" {
			return v.verifyLeaders(ctx, c, topic.Partitions, incomplete)
		}
	}
	return fmt.Errorf("the topic is not among %v", metadata.Topics)
}

func (v *listenerView) verifyCoordinators(ctx context.Context, seed *kgo.Broker, incomplete bool) error {
	req := kmsg.NewPtrFindCoordinatorRequest()
	for i := range 64 {
		req.CoordinatorKeys = append(req.CoordinatorKeys, fmt.Sprint("group-", i))
	}
	resp, err := req.RequestWith(ctx, seed)
	if err != nil {
		return err
	}
	found, unavailable := map[int32]string{}, false
	for _, c := range resp.Coordinators {
		if c.ErrorCode == kerr.CoordinatorNotAvailable.Code {
			unavailable = true
		} else {
			found[c.NodeID] = joinHostPort(c.Host, c.Port)
		}
	}
	if !maps.Equal(found, v.addresses) || unavailable != incomplete {
		return fmt.Errorf("the coordinators are %v, want %v; some are unavailable: %t", found, v.addresses, unavailable)
	}
	return nil
}

func (v *listenerView) verifyLeaders(ctx context.Context, c *kgo.Client, all []kmsg.MetadataResponseTopicPartition, incomplete bool) error {
	var records []*kgo.Record
	for _, p := range all {
		switch {
		case v.addresses[p.Leader] != "":
			records = append(records, &kgo.Record{Topic: "orders", Partition: p.Partition})
		case p.Leader != -1 || p.ErrorCode != kerr.LeaderNotAvailable.Code:
			return fmt.Errorf("partition %d has the leader %d and the error %d", p.Partition, p.Leader, p.ErrorCode)
		}
	}
	if len(records) == 0 || (len(records) < len(all)) != incomplete {
		return fmt.Errorf("%d of %d partitions have a leader", len(records), len(all))
	}
	return c.ProduceSync(ctx, records...).FirstErr()
}

// Node 1 lacks the internal listener, and only node 2 has the TLS listener.
func TestKafkaClientsGetTheAddressesOfTheirListener(t *testing.T) {
	t.Parallel()
	authority, err := pki.New(t.TempDir())
	check(t, err)
	// Each node advertises a name, because nodes with only loopback addresses would leave the shards to the others.
	named := func(address string) string { return strings.Replace(address, "127.0.0.1", "localhost", 1) }
	outer1, inner2, outer3 := harness.Reserve(t), harness.Reserve(t), harness.Reserve(t)
	first := harness.Start(t, "--data-shards", "6", "--kafka-listen", outer1, "--kafka-advertise", named(outer1))
	second := join(t, invite(t, first, "--listen", harness.Reserve(t)),
		append(authority.Flags("kafka", false), "--kafka-internal-listen", inner2, "--kafka-internal-advertise", named(inner2))...)
	third := join(t, invite(t, first),
		"--kafka-listen", outer3, "--kafka-advertise", named(outer3), "--kafka-internal-listen", harness.Reserve(t))
	until(t, first, "spread", spread)
	if _, errs, code := first.CLI("", "topic", "create", "orders", "-p", "12"); code != 0 {
		t.Fatal(errs)
	}
	for _, v := range []listenerView{
		{addresses: map[int32]string{1: named(outer1), 2: second.Kafka(), 3: named(outer3)}},
		{addresses: map[int32]string{2: named(inner2), 3: third.Address("kafka-internal")}},
		{addresses: map[int32]string{2: second.Address("kafkas")}, options: []kgo.Opt{kgo.DialTLSConfig(authority.Client())}},
	} {
		for seed := range v.addresses {
			c := v.connect(t, seed)
			harness.Eventually(t, func() error {
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				return v.verify(ctx, c, 3)
			})
		}
	}
}

func TestTheInternalListenerCanBeTheOnlyOneWithTLS(t *testing.T) {
	t.Parallel()
	authority, err := pki.New(t.TempDir())
	check(t, err)
	s := harness.Start(t, "--data-shards", "1", "--kafka-listen=", "--kafka-internal-listen", harness.Reserve(t), "--kafka-internal-tls",
		"--kafka-tls-cert", authority.Path("server"), "--kafka-tls-key", authority.Path("server-key"))
	v := listenerView{addresses: map[int32]string{1: s.Address("kafka-internal")}, options: []kgo.Opt{kgo.DialTLSConfig(authority.Client())}}
	c := v.connect(t, 1)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "orders", NumPartitions: 1, ReplicationFactor: -1}}
	_, err = create.RequestWith(ctx, c)
	check(t, err)
	check(t, v.verify(ctx, c, 1))
}
