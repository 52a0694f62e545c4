package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

const (
	// startTime and stopTime bound what the server may take.
	startTime = 60 * time.Second
	stopTime  = 10 * time.Second
)

// server is a running Polylog with a data folder of its own.
type server struct {
	cmd   *exec.Cmd
	kafka string
	amqp  string
	http  string
	aws   string
	redis string
	sql   string
	proxy net.Listener // of the recorder
	ended chan error

	mqtt, mqttWebSocket string

	kafkaTLS string
	amqpTLS  string
	stomp    string    // over TCP or WebSocket, whichever is on
	others   []*server // the rest of its cluster
}

// start starts a server on free ports, with the given additional flags, and waits until it is
// ready. The server writes to the suite's log.
func (e *env) start(flags ...string) (*server, error) {
	args := append([]string{
		"serve", "--data-dir", filepath.Join(e.dir, "data"), "--http-listen", "127.0.0.1:0",
		"--registry-listen", "127.0.0.1:0", "--sql-listen", "127.0.0.1:0",
		"--kafka-listen", "127.0.0.1:0", "--amqp-listen", "127.0.0.1:0", "--aws-listen", "127.0.0.1:0", "--redis-listen", "127.0.0.1:0",
	}, flags...)
	s := &server{ended: make(chan error, 1)}
	if e.recorder != nil {
		var err error
		if s.proxy, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			return nil, fmt.Errorf("listen for the recorder: %w", err)
		}
		args = append(args, "--kafka-advertise", s.proxy.Addr().String())
	}
	s.cmd = exec.Command(e.binary, args...)
	s.cmd.Stderr = e.log
	out, err := s.cmd.StdoutPipe()
	if err != nil {
		return nil, fmt.Errorf("start the server: %w", err)
	}
	if err := s.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start the server: %w", err)
	}
	ready := make(chan map[string]string, 1)
	go func() {
		bound := map[string]string{}
		for lines := bufio.NewScanner(out); lines.Scan(); {
			if f := strings.Fields(lines.Text()); len(f) >= 2 {
				bound[f[0]] = f[1]
			}
			if lines.Text() == "Ready." {
				ready <- bound
				break
			}
		}
		_, _ = io.Copy(io.Discard, out) // the pipe closes when the process exits
		s.ended <- s.cmd.Wait()
	}()
	select {
	case bound := <-ready:
		s.kafka, s.amqp, s.http, s.aws = bound["kafka"], bound["amqp"], bound["http"], bound["aws"]
		s.stomp = bound["stomp"] + bound["stomp-ws"]
		s.mqtt, s.mqttWebSocket = bound["mqtt"], bound["mqtt-ws"]
		s.kafkaTLS, s.amqpTLS = bound["kafkas"], bound["amqps"]
		s.redis, s.sql = bound["redis"], bound["sql"]
		if s.proxy != nil {
			go e.recorder.between(e.suite, s.proxy, s.kafka)
			s.kafka = s.proxy.Addr().String()
		}
		return s, nil
	case err := <-s.ended:
		return nil, fmt.Errorf("the server ended before it was ready (%w); its log is in %s", err, e.log.Name())
	case <-time.After(startTime):
		_ = s.cmd.Process.Kill()
		return nil, fmt.Errorf("the server was not ready after %s", startTime)
	}
}

// stop stops the server. An unclean exit is an error.
func (s *server) stop() error {
	defer s.killOthers()
	for _, o := range s.others {
		if len(o.ended) > 0 {
			return errors.Join(errors.New("another node of the cluster has ended"), s.cmd.Process.Kill())
		}
	}
	if s.proxy != nil {
		_ = s.proxy.Close() // nothing is buffered
	}
	if err := s.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return fmt.Errorf("stop the server: %w", err)
	}
	select {
	case err := <-s.ended:
		if err != nil {
			return fmt.Errorf("the server did not end well: %w", err)
		}
		return nil
	case <-time.After(stopTime):
		_ = s.cmd.Process.Kill()
		return fmt.Errorf("the server did not stop within %s", stopTime)
	}
}

// fresh starts the server that a suite tests: one node, with -follower one of three, or with
// -gateway a gateway.
func (e *env) fresh(flags ...string) (*server, error) {
	switch {
	case *gateway:
		return e.startGateway(flags...)
	case *follower:
		return e.startFollower(flags...)
	}
	return e.start(flags...)
}

// restart kills a server and starts it again on its data folder. If it returns an error, no
// server process is left running.
func (e *env) restart(old *server, flags ...string) (*server, error) {
	_ = old.cmd.Process.Kill() // it may have ended
	<-old.ended
	s, err := e.start(flags...)
	if err != nil {
		old.killOthers()
		return nil, fmt.Errorf("after the server was killed: %w", err)
	}
	s.others = old.others
	if s.others != nil && !*gateway {
		if err := e.drain(s); err != nil {
			return nil, errors.Join(err, s.stop())
		}
	}
	return s, nil
}

// serving runs f against a fresh server, and then stops the server.
func (e *env) serving(f func(s *server) (results, error), flags ...string) (results, error) {
	s, err := e.fresh(flags...)
	if err != nil {
		return nil, err
	}
	r, err := f(s)
	if stopped := s.stop(); err == nil {
		err = stopped
	}
	return r, err
}

// topic makes a topic with the server's own command.
func (e *env) topic(s *server, name string, partitions int) error {
	return e.cli(s, "", "topic", "create", name, "--partitions", fmt.Sprint(partitions))
}

// user makes a user without any rights.
func (e *env) user(s *server, name, password string) error {
	return e.cli(s, password+"\n", "user", "create", name)
}

// cli runs one of the server's own commands against it.
func (e *env) cli(s *server, stdin string, args ...string) error {
	cmd := e.command(e.dir, e.binary, args...)
	cmd.Env, cmd.Stdin = append(os.Environ(), "POLYLOG_BROKERS="+s.kafka, "POLYLOG_HTTP="+s.http), strings.NewReader(stdin)
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("polylog %s: %w", strings.Join(args, " "), err)
	}
	return nil
}
