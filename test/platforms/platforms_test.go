// Package platforms tests what differs between operating systems: signals, the system's errors,
// and files that are renamed and deleted while they are open. The script "run" runs these tests and
// some others against builds for other platforms.
package platforms

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/test/harness"
)

var program = flag.String("program", "", "the binary itself, if POLYLOG_BINARY is a script that starts an emulator")

// patience ends a test that hangs.
const patience = 3 * time.Minute

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func cli(t *testing.T, s *harness.Server, stdin string, args ...string) string {
	t.Helper()
	out, errs, code := s.CLI(stdin, args...)
	if code != 0 {
		t.Fatalf("polylog %v: exit code %d: %s", args, code, errs)
	}
	return out
}

func TestStopKeepsTheData(t *testing.T) {
	t.Parallel()
	s := harness.StartIn(t, filepath.Join(t.TempDir(), "Мои данные"))
	for _, topic := range []string{"Orders", "orders", "con", "nul"} { // they would clash as names of files
		cli(t, s, topic+"\r\n", "produce", topic)
	}
	s.Stop()
	if _, err := os.Stat(filepath.Join(s.Data(), "STOPPED")); err != nil {
		t.Errorf("the stop was not clean: %v", err)
	}
	s.Restart()
	for _, topic := range []string{"Orders", "orders", "con", "nul"} {
		if got := cli(t, s, "", "consume", topic, "--exit"); got != topic+"\n" {
			t.Errorf("the topic %s has %q", topic, got)
		}
	}
}

func TestSecondServerIsRefused(t *testing.T) {
	t.Parallel()
	s := harness.StartIn(t, t.TempDir())
	for want, flags := range map[string][]string{
		"is in use by another server": {"--data-dir", s.Data()},
		"another program listens on":  {"--kafka-listen", s.Kafka()},
	} {
		if got := harness.Refuses(t, flags...); !strings.Contains(got, want) {
			t.Errorf("with %v the server says, instead of %q:\n%s", flags, want, got)
		}
	}
}

func TestProfilesAndEnvironment(t *testing.T) {
	t.Parallel()
	s := harness.StartIn(t, t.TempDir())
	run := func(args ...string) string {
		out, errs, code := s.CLIWith([]string{"XDG_CONFIG_HOME=" + filepath.Dir(s.Data())}, "", args...)
		if code != 0 {
			t.Fatalf("polylog %v: exit code %d: %s", args, code, errs)
		}
		return out
	}
	run("profile", "create", "laptop", "--brokers", s.Kafka(), "--http", s.HTTP())
	for shell, want := range map[string]string{
		"sh": "export AMQP_URL='amqp:", "powershell": "$env:AMQP_URL='amqp:", "cmd": `set "AMQP_URL=amqp:`,
	} {
		if got := run("env", "--profile", "laptop", "--shell", shell); !strings.Contains(got, want) {
			t.Errorf("the commands for %s lack %q:\n%s", shell, want, got)
		}
	}
}

// A share of the machine's memory must be a limit wherever the server runs.
func TestMemoryAlarm(t *testing.T) {
	t.Parallel()
	s := harness.StartIn(t, t.TempDir(), "--memory-refuse-above", "0.001%")
	harness.Eventually(t, func() error {
		if out, errs, code := s.CLI("", "health"); code == 0 || !strings.Contains(out, "memory") {
			return fmt.Errorf("health has exit code %d: %s%s", code, out, errs)
		}
		return nil
	})
}

// The command is a second `polylog run`, so that it has a child of its own. All of them share the
// pipe, which ends when the last one has.
func TestRunLeavesNoProcess(t *testing.T) {
	t.Parallel()
	inner := cmp.Or(*program, harness.Binary(t))
	for name, end := range map[string]func(pid int) error{
		"Ctrl-C": func(pid int) error { return syscall.Kill(-pid, syscall.SIGINT) },
		"kill":   func(pid int) error { return syscall.Kill(pid, syscall.SIGKILL) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pipe, output, err := os.Pipe()
			check(t, err)
			defer pipe.Close()
			check(t, pipe.SetReadDeadline(time.Now().Add(patience)))
			cmd := exec.CommandContext(t.Context(), harness.Binary(t), "run", "--", inner, "run", "--", inner, "serve",
				"--data-dir", t.TempDir(), "--kafka-listen", harness.Reserve(t), "--http-listen", harness.Reserve(t),
				"--amqp-listen=", "--aws-listen=", "--redis-listen=", "--registry-listen=", "--sql-listen=")
			cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = output, output, &syscall.SysProcAttr{Setsid: true}
			check(t, cmd.Start())
			defer cmd.Wait()
			check(t, output.Close())
			lines := bufio.NewReader(pipe)
			for said := ""; !strings.HasSuffix(said, "Ready.\n"); {
				line, err := lines.ReadString('\n')
				said += line
				if err != nil {
					t.Fatalf("%v after:\n%s", err, said)
				}
			}
			check(t, end(cmd.Process.Pid))
			if rest, err := io.ReadAll(lines); err != nil {
				t.Errorf("a process is left: %v\n%s", err, rest)
			}
		})
	}
}

// The records fill several files of the WAL. They move to a bucket and leave the disk while a
// consumer reads them, so that files are renamed, recycled and deleted with open handles.
func TestFilesTurnOver(t *testing.T) {
	t.Parallel()
	const rounds, perRound = 4, 400
	s := harness.StartIn(t, t.TempDir(), "--tier-url", "file://"+t.TempDir())
	harness.Eventually(t, func() error { // the node first tests its bucket
		if _, errs, code := s.CLI("", "topic", "create", "large", "--partitions", "1", "-c", "local.retention.bytes=1"); code != 0 {
			return errors.New(errs)
		}
		return nil
	})
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	connect := func(opts ...kgo.Opt) *kgo.Client {
		client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(s.Kafka()))...)
		check(t, err)
		t.Cleanup(client.Close)
		return client
	}
	producer := connect(kgo.DefaultProduceTopic("large"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	follower, followed := connect(kgo.ConsumeTopics("large")), make(chan error, 1)
	go func() { followed <- readValues(ctx, follower, rounds*perRound) }()
	for round := range rounds {
		var records []*kgo.Record
		for i := range perRound {
			records = append(records, kgo.SliceRecord(value(round*perRound+i)))
		}
		check(t, producer.ProduceSync(ctx, records...).FirstErr())
		if round == rounds/2 {
			s.Kill()
			s.Restart()
		}
	}
	check(t, <-followed)
	harness.Eventually(t, func() error {
		start, err := localLogStart(ctx, producer, "large")
		if err == nil && start < perRound {
			err = fmt.Errorf("the disk still has the records from offset %d on", start)
		}
		return err
	})
	check(t, readValues(ctx, connect(kgo.ConsumeTopics("large")), rounds*perRound))
	s.Stop()
	if log := s.Log(); strings.Contains(log, "level=ERROR") {
		t.Error("the server has logged an error")
	}
}

// localLogStart returns the first offset of a topic's partition 0 that the node has on its disk.
func localLogStart(ctx context.Context, client *kgo.Client, topic string) (int64, error) {
	partition := kmsg.NewListOffsetsRequestTopicPartition()
	partition.Timestamp = -4 // KIP-405
	request := kmsg.NewPtrListOffsetsRequest()
	request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{partition}}}
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return 0, err
	}
	return response.Topics[0].Partitions[0].Offset, nil
}

// value returns the value of the record at an offset.
func value(offset int) []byte {
	var seed [32]byte
	binary.BigEndian.PutUint64(seed[:], uint64(offset))
	data := make([]byte, 128<<10)
	_, _ = rand.NewChaCha8(seed).Read(data) // it never fails
	return data
}

// readValues reads the given number of records, and compares each with its value.
func readValues(ctx context.Context, consumer *kgo.Client, count int) error {
	for next := 0; next < count; {
		for _, r := range consumer.PollFetches(ctx).Records() {
			if r.Offset != int64(next) || !bytes.Equal(r.Value, value(next)) {
				return fmt.Errorf("the record at offset %d is not record %d", r.Offset, next)
			}
			next++
		}
		if ctx.Err() != nil {
			return fmt.Errorf("after %d of %d records: %w", next, count, ctx.Err())
		}
	}
	return nil
}
