package peer

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// StartLinkedKafka is like StartKafka, but the broker advertises the address of a link. Clients that
// use its metadata therefore connect through the link, and Server.Addr bypasses it.
func StartLinkedKafka(cache, dir string) (*Server, *Link, error) {
	lib, err := InstallKafka(cache)
	if err != nil {
		return nil, nil, err
	}
	controller, err := freePort()
	if err != nil {
		return nil, nil, err
	}
	link, err := listenLink()
	if err != nil {
		return nil, nil, err
	}
	s, err := startBroker(lib, dir, controller, nil, []string{
		"node.id=1",
		"controller.quorum.bootstrap.servers=" + controller,
		"advertised.listeners=PLAINTEXT://" + link.Addr + ",CONTROLLER://" + controller,
	}, "--standalone")
	if err != nil {
		return nil, nil, errors.Join(err, link.listener.Close())
	}
	go link.serve(s.Addr)
	s.AfterStop(link.listener.Close)
	return s, link, nil
}

// mirrorMakerSettings copy one topic under its own name. Batches and fetches are far larger than the
// defaults, which is faster, and there are no checkpoints or heartbeats.
const mirrorMakerSettings = `clusters=source,target
source.bootstrap.servers=%s
target.bootstrap.servers=%s
source->target.enabled=true
source->target.topics=%s
dedicated.mode.enable.internal.rest=true
listeners=http://%s
replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy
tasks.max=2
emit.heartbeats.enabled=false
emit.checkpoints.enabled=false
sync.topic.acls.enabled=false
offset-syncs.topic.location=target
offset.lag.max=100000
replication.factor=1
offset-syncs.topic.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
config.storage.replication.factor=1
offset.storage.partitions=1
status.storage.partitions=1
source.consumer.max.partition.fetch.bytes=8388608
source.consumer.max.poll.records=5000
source.consumer.receive.buffer.bytes=-1
target.producer.batch.size=524288
target.producer.max.request.size=8388608
target.producer.send.buffer.bytes=-1
`

// StartMirrorMaker starts a Kafka broker, and MirrorMaker 2 to copy a topic into it. The result has
// the broker's address, and its Usage counts both processes.
func StartMirrorMaker(cache, dir, source, topic string) (*Server, error) {
	lib, err := installJars(filepath.Join(cache, "mirrormaker-"+KafkaVersion),
		"org.apache.kafka:connect-mirror:"+KafkaVersion, "org.apache.kafka:connect-runtime:"+KafkaVersion, "org.slf4j:slf4j-simple:1.7.36")
	if err != nil {
		return nil, err
	}
	rest, err := freePort()
	if err != nil {
		return nil, err
	}
	target, err := StartKafka(cache, dir)
	if err != nil {
		return nil, err
	}
	config := filepath.Join(dir, "mirrormaker.properties")
	if err := os.WriteFile(config, fmt.Appendf(nil, mirrorMakerSettings, source, target.Addr, topic, rest), 0o644); err != nil {
		return nil, errors.Join(fmt.Errorf("configure MirrorMaker: %w", err), target.Stop())
	}
	copier, err := start("mirrormaker", dir, rest, nil, "java", "-Xms1G", "-Xmx1G", "-cp", filepath.Join(lib, "*"),
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "org.apache.kafka.connect.mirror.MirrorMaker", config, "--clusters", "target")
	if err != nil {
		return nil, errors.Join(err, target.Stop())
	}
	target.Others = []*Server{copier}
	return target, nil
}
