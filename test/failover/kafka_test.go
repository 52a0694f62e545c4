package failover

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Kafka's producers send without waiting for earlier acknowledgements, and their libraries retry.

func createTopic(ctx context.Context, s *session) (string, error) {
	c, err := kgo.NewClient(kgo.SeedBrokers(s.address))
	if err != nil {
		return "", err
	}
	defer c.Close()
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: s.object, NumPartitions: 1, ReplicationFactor: -1}}
	response, err := request.RequestWith(ctx, c)
	if err != nil {
		return "", err
	}
	return s.object, kerr.ErrorForCode(response.Topics[0].ErrorCode)
}

// franz returns a client of franz-go. It may wait for a silent node once for its request, and then for up to three
// new connections in turn, so its timeouts must be shorter than those of other clients.
func (s *session) franz(opts ...kgo.Opt) (*kgo.Client, error) {
	if s.w.fault.silent {
		opts = append(opts, kgo.ProduceRequestTimeout(5*time.Second), kgo.RequestTimeoutOverhead(3*time.Second))
	}
	return kgo.NewClient(append(opts, kgo.SeedBrokers(s.address))...)
}

func produceFranz(ctx context.Context, s *session) error {
	c, err := s.franz(kgo.DefaultProduceTopic(s.object))
	if err != nil {
		return err
	}
	defer c.Close()
	for body, ok := s.next(ctx); ok; body, ok = s.next(ctx) {
		c.Produce(ctx, kgo.StringRecord(body), func(_ *kgo.Record, err error) {
			if err == nil {
				s.flow.acknowledge(body)
			} else if ctx.Err() == nil {
				s.problem(err.Error())
			}
		})
	}
	return ctx.Err()
}

func consumeFranz(ctx context.Context, s *session) error {
	c, err := s.franz(kgo.WithContext(ctx), kgo.ConsumeTopics(s.object), kgo.ConsumerGroup(s.object))
	if err != nil {
		return err
	}
	defer c.Close()
	return s.retry(ctx, func() error {
		for {
			fetches := c.PollFetches(ctx)
			fetches.EachRecord(func(r *kgo.Record) { s.receive(string(r.Value)) })
			if err := fetches.Err(); err != nil {
				return err
			}
		}
	})
}

// program is a client in another process.
type program struct {
	args []string
	// feed writes the program's input, unless it is nil. output and report receive the lines of stdout and stderr.
	feed           func(context.Context, io.Writer)
	output, report func(line string)
}

func (p program) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cmd := exec.CommandContext(ctx, p.args[0], p.args[1:]...)
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	errs, err := cmd.StderrPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	var pipes sync.WaitGroup
	if p.feed != nil {
		pipes.Go(func() { p.feed(ctx, in) })
	}
	pipes.Go(func() { eachLine(errs, p.report) })
	eachLine(out, p.output)
	cancel()
	pipes.Wait()
	return errors.Join(errors.New(p.args[0]+" has ended"), cmd.Wait())
}

func eachLine(r io.Reader, use func(string)) {
	for lines := bufio.NewScanner(r); lines.Scan(); {
		use(lines.Text())
	}
}

// feedLines returns a program's feed that writes each message as a line of at least the given length.
func (s *session) feedLines(length int) func(context.Context, io.Writer) {
	return func(ctx context.Context, in io.Writer) {
		for body, ok := s.next(ctx); ok; body, ok = s.next(ctx) {
			fmt.Fprintf(in, "%-*s\n", length, body)
		}
	}
}

// kcat returns a command line of kcat. Without -E, kcat would exit on an error from which librdkafka recovers.
func (s *session) kcat(args ...string) []string {
	args = append([]string{"kcat", "-E", "-m", "60", "-b", s.address, "-t", s.object}, args...)
	if s.w.fault.silent {
		args = append(args, "-X", fmt.Sprint("socket.timeout.ms=", silenceTimeout.Milliseconds()))
	}
	return args
}

// kcatBlock is how much input kcat collects before it looks for the end of a line.
const kcatBlock = 1024

// produceKcat counts kcat's delivery reports, which do not name their messages. kcat prints them only when it
// sends a message, so they can be late by sendInterval.
func produceKcat(ctx context.Context, s *session) error {
	reports := 0
	report := func(line string) {
		switch {
		case strings.HasPrefix(line, "% Message delivered"):
			s.flow.acknowledge(strconv.Itoa(reports))
			reports++
		case strings.HasPrefix(line, "% Delivery failed"):
			s.problem(line)
			reports++
		default:
			s.problem(line)
		}
	}
	return program{args: s.kcat("-P", "-vv"), feed: s.feedLines(kcatBlock - 1), output: s.problem, report: report}.run(ctx)
}

// consumeKcat reads without a group. It then talks only to the partition's leader, whereas the coordinator of a
// group might tell it of a new one.
func consumeKcat(ctx context.Context, s *session) error {
	return program{args: s.kcat("-C", "-q", "-u", "-o", "beginning"), output: s.receive, report: s.problem}.run(ctx)
}

func (s *session) java(role string) []string {
	args := []string{
		"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
		"-cp", *javaClassPath, "NumberedRecords", role, s.address, s.object,
	}
	if s.w.fault.silent {
		args = append(args, fmt.Sprint(silenceTimeout.Milliseconds()))
	}
	return args
}

func produceJava(ctx context.Context, s *session) error {
	return program{args: s.java("produce"), feed: s.feedLines(0), output: s.flow.acknowledge, report: s.problem}.run(ctx)
}

func consumeJava(ctx context.Context, s *session) error {
	return program{args: s.java("consume"), output: s.receive, report: s.problem}.run(ctx)
}
