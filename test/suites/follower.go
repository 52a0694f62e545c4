package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

var follower = flag.Bool("follower", false, "test a node that leads nothing, in a cluster of three")

// startFollower starts three nodes and returns the first, drained: it leads nothing.
func (e *env) startFollower(flags ...string) (_ *server, err error) {
	s, err := e.start(flags...)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.stop())
		}
	}()
	for node := 2; node <= 3; node++ {
		token, err := e.cluster(s, "invite", "--listen", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		beside := *e
		beside.dir, beside.recorder = filepath.Join(e.dir, fmt.Sprint("node-", node)), nil
		own := append(besideFlags(flags), "--cluster-join", token, "--cluster-listen", "127.0.0.1:0")
		if e.flagsOf != nil {
			own = append(own, e.flagsOf(node)...)
		}
		other, err := beside.start(own...)
		if err != nil {
			return nil, err
		}
		s.others = append(s.others, other)
	}
	return s, e.drain(s)
}

// drain has the other nodes lead everything, as soon as they can.
func (e *env) drain(first *server) (err error) {
	for began := time.Now(); time.Since(began) < startTime; <-time.After(100 * time.Millisecond) {
		_, err = e.cluster(first, "safe-to-stop", "1")
		if err == nil {
			_, err = e.cluster(first, "drain", "1")
			break
		}
	}
	return err
}

// killOthers ends the rest of a server's cluster.
func (s *server) killOthers() {
	for _, o := range s.others {
		_ = o.cmd.Process.Kill() // it may have ended
		<-o.ended
	}
	s.others = nil
}

// cluster runs "polylog cluster" against a node and returns what it prints.
func (e *env) cluster(s *server, args ...string) (string, error) {
	cmd := exec.Command(e.binary, append([]string{"cluster"}, args...)...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "POLYLOG_HTTP=http://"+s.http), e.log
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("polylog cluster %s: %w", args[0], err)
	}
	return strings.TrimSpace(string(out)), nil
}
