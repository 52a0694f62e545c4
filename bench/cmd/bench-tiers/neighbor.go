package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

// neighborVariable passes the server's address, the stream and its number of records to a neighbor.
const neighborVariable = "BENCH_TIERS_NEIGHBOR"

// startNeighbor starts a Kafka consumer that reads a stream again and again. It has a process of its
// own, because its garbage collections would delay the clients that measure the server's latency.
func startNeighbor(stream load.Numbered) (stop func() error, err error) {
	self, errSelf := os.Executable()
	cmd := exec.Command(self)
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%s %s %d", neighborVariable, stream.Addr, stream.Topic, stream.Records))
	cmd.Stderr = os.Stderr
	lifeline, errIn := cmd.StdinPipe()
	err = errors.Join(errSelf, errIn)
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("start the backlog's reader: %w", err)
	}
	return func() error {
		if err := errors.Join(lifeline.Close(), cmd.Wait()); err != nil {
			return fmt.Errorf("the backlog's reader: %w", err)
		}
		return nil
	}, nil
}

// readIfNeighbor reads until the standard input ends, and exits, if startNeighbor has started this process.
func readIfNeighbor() {
	task := os.Getenv(neighborVariable)
	if task == "" {
		return
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // any error also means that the parent is gone
		os.Exit(0)
	}()
	var stream load.Numbered
	_, err := fmt.Sscan(task, &stream.Addr, &stream.Topic, &stream.Records)
	for err == nil {
		err = readKafka(context.Background(), &peer.Server{Addr: stream.Addr}, stream.Topic, stream.Checker())
	}
	runner.ExitOn(err)
}
