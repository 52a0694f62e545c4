package peer

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// Nodes returns the server and the other nodes of its cluster.
func (s *Server) Nodes() []*Server { return append([]*Server{s}, s.Others...) }

// nodeFolder creates the folder of a cluster node.
func nodeFolder(dir string, id int) (string, error) {
	dir = filepath.Join(dir, fmt.Sprint("node-", id))
	if err := os.Mkdir(dir, 0o755); err != nil {
		return "", fmt.Errorf("create a folder for a node: %w", err)
	}
	return dir, nil
}

// StartKafkaCluster starts three Kafka nodes with the settings of StartKafka and
// min.insync.replicas=2.
func StartKafkaCluster(cache, dir string) (*Server, error) {
	lib, err := InstallKafka(cache)
	if err != nil {
		return nil, err
	}
	var controllers, voters, folders [3]string
	for i := range controllers {
		if controllers[i], err = freePort(); err != nil {
			return nil, err
		}
		if folders[i], err = nodeFolder(dir, i+1); err != nil {
			return nil, err
		}
		voters[i] = fmt.Sprintf("%d@%s", i+1, controllers[i])
	}
	nodes, errs := make([]*Server, 3), make([]error, 3)
	var all sync.WaitGroup
	for i := range nodes { // in parallel: no node listens without a quorum
		all.Go(func() {
			nodes[i], errs[i] = startBroker(lib, folders[i], controllers[i], nil, []string{
				fmt.Sprint("node.id=", i+1), "controller.quorum.voters=" + strings.Join(voters[:], ","), "min.insync.replicas=2",
			})
		})
	}
	all.Wait()
	if err := errors.Join(errs...); err != nil {
		return nil, err // the started nodes exit with this process
	}
	nodes[0].Others = nodes[1:]
	return nodes[0], nil
}

// Grow adds two nodes to a Polylog server, and returns when the cluster can survive the loss of
// any one node.
func (s *Server) Grow(flags ...string) error {
	own, err := freePort()
	if err != nil {
		return err
	}
	for id := 2; id <= 3; id++ {
		token, err := s.awaitCluster(nil, "invite", "--listen", own)
		if err != nil {
			return err
		}
		dir, err := nodeFolder(s.Dir, id)
		if err != nil {
			return err
		}
		addr, err := freePort()
		if err != nil {
			return err
		}
		n, err := StartPolylog(s.args[0], dir, append([]string{"--cluster-join", string(token), "--cluster-listen", addr}, flags...)...)
		if err != nil {
			return err
		}
		s.Others = append(s.Others, n)
	}
	_, err = s.awaitCluster(nil, "safe-to-stop", "1")
	return err
}

// AwaitSpread returns when each node of a Polylog cluster leads its share of the shards.
func (s *Server) AwaitSpread() error {
	_, err := s.awaitCluster(func(out []byte) bool {
		type shard struct{ ID, Leader int }
		var status struct{ Shards []shard }
		misplaced := func(x shard) bool { return x.ID > 0 && x.Leader != x.ID%3+1 }
		return json.Unmarshal(out, &status) == nil && !slices.ContainsFunc(status.Shards, misplaced)
	}, "status", "--format", "json")
	return err
}

// awaitCluster repeats a "polylog cluster" command until it succeeds and ok accepts its output.
// A nil ok accepts any output.
func (s *Server) awaitCluster(ok func([]byte) bool, args ...string) (out []byte, err error) {
	for began := time.Now(); time.Since(began) < 5*time.Minute; time.Sleep(200 * time.Millisecond) {
		cmd := exec.Command(s.args[0], append([]string{"cluster"}, args...)...)
		cmd.Env = append(os.Environ(), "POLYLOG_HTTP=http://"+s.HTTP)
		if out, err = cmd.Output(); err == nil && (ok == nil || ok(out)) {
			return bytes.TrimSpace(out), nil
		}
	}
	return nil, errors.Join(fmt.Errorf("polylog cluster %s: not as expected after five minutes: %s", args[0], out), err)
}
