package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// workerTime bounds how long a Connect worker may take to start and move its first records.
const workerTime = 8 * time.Minute

// worker holds the properties that Connect and MirrorMaker need on one node.
const worker = `config.storage.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
offset.flush.interval.ms=1000
plugin.discovery=service_load
`

// runUntil runs a Java class with a file of properties until each step, in turn, has succeeded.
func (x *securedRun) runUntil(class, properties string, steps ...func() error) error {
	if err := x.write("worker.properties", properties); err != nil {
		return err
	}
	args := x.java(class, "worker.properties")
	cmd := x.command(x.dir, args[0], args[1:]...)
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", class, err)
	}
	defer func() { _ = cmd.Process.Kill() }()
	ended, late := make(chan error, 1), time.After(workerTime)
	go func() { ended <- cmd.Wait() }()
	for _, step := range steps {
		for err := step(); err != nil; err = step() {
			select {
			case <-time.After(3 * time.Second):
			case <-late:
				return err
			case why := <-ended:
				return fmt.Errorf("%s has ended: %w", class, errors.Join(why, err))
			}
		}
	}
	return nil
}

// connect makes a distributed Connect worker copy a file to a topic, and the topic to another
// file.
func (x *securedRun) connect(s *server) error {
	port, err := freePorts(1)
	if err := errors.Join(err, x.topic(s, "lines", 1), x.write("in.txt", "through Connect\n")); err != nil {
		return err
	}
	properties := worker + x.login("", "connect") + x.login("producer.", "connect") +
		x.login("consumer.", "connect") + fmt.Sprintf(`bootstrap.servers=%s
listeners=http://%s
group.id=connect-cluster
config.storage.topic=connect-configs
offset.storage.topic=connect-offsets
status.storage.topic=connect-status
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
`, s.kafkaTLS, local(port))
	connector := func(class, config string) func() error {
		return func() error {
			return post("http://"+local(port)+"/connectors", fmt.Sprintf(`{"name":%q,"config":{"connector.class":%[1]q,%s}}`, class, config))
		}
	}
	return x.runUntil("org.apache.kafka.connect.cli.ConnectDistributed", properties,
		connector("FileStreamSource", `"file":"in.txt","topic":"lines"`),
		connector("FileStreamSink", `"file":"out.txt","topics":"lines"`),
		func() error {
			text, err := os.ReadFile(filepath.Join(x.dir, "out.txt"))
			if err == nil && !strings.Contains(string(text), "through Connect") {
				err = errors.New("the sink has written nothing")
			}
			return err
		},
		x.holds(s, "connect-offsets", "position"))
}

// holds returns a step that succeeds once a key or value of a topic contains text.
func (x *securedRun) holds(s *server, topic, text string) func() error {
	return func() error {
		return x.prints(text, "", "kcat", "-b", s.kafka, "-C", "-e", "-q", "-K:", "-t", topic)
	}
}

// mirror has MirrorMaker 2 copy a topic and a group's offsets to a second server.
func (x *securedRun) mirror(source *server) error {
	beside := *x.env
	beside.dir = filepath.Join(x.dir, "target")
	_, err := beside.serving(func(target *server) (results, error) {
		if err := x.grant(target); err != nil {
			return nil, err
		}
		properties := worker + x.login("east.", "mirror-east") + x.login("west.", "mirror-west") + fmt.Sprintf(`clusters=east,west
east.bootstrap.servers=%s
west.bootstrap.servers=%s
east->west.enabled=true
east->west.topics=orders
east->west.groups=shipping
sync.topic.acls.enabled=false
sync.group.offsets.enabled=true
sync.group.offsets.interval.seconds=2
emit.checkpoints.interval.seconds=2
replication.factor=1
checkpoints.topic.replication.factor=1
heartbeats.topic.replication.factor=1
offset-syncs.topic.replication.factor=1
`, source.kafkaTLS, target.kafkaTLS)
		return nil, x.runUntil("org.apache.kafka.connect.mirror.MirrorMaker", properties,
			x.holds(target, "east.orders", "second"), x.holds(target, "east.checkpoints.internal", "shipping"),
			func() error { return x.prints("shipping", "", x.binary, "group", "list", "--brokers", target.kafka) })
	}, append(x.flags(), "--kafka-auto-create-topics=false")...)
	return err
}
