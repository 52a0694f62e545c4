package peer

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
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
	for range 2 {
		if err := s.addNode([]string{"--listen", own}, flags); err != nil {
			return err
		}
	}
	_, err = s.Await("cluster", "safe-to-stop", "1")
	return err
}

// addNode invites and starts a node.
func (s *Server) addNode(inviteFlags, flags []string) error {
	token, err := s.Await(append([]string{"cluster", "invite"}, inviteFlags...)...)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(s.Dir, "node-")
	if err != nil {
		return fmt.Errorf("create a folder for a node: %w", err)
	}
	addr, err := freePort()
	if err != nil {
		return err
	}
	n, err := StartPolylog(s.args[0], dir, append([]string{"--cluster-join", string(token), "--cluster-listen", addr}, flags...)...)
	if err == nil {
		s.Others = append(s.Others, n)
	}
	return err
}

// ReplaceLast kills the newest node of a Polylog cluster, which has the given id, and replaces it
// with an empty one. It returns the time from that node's start until any node can be lost.
func (s *Server) ReplaceLast(id int, flags ...string) (time.Duration, error) {
	if err := s.killNewest(); err != nil {
		return 0, err
	}
	_, err := s.awaitStatus(func(c *clusterStatus) bool { return c.newest() == id && !c.Nodes[len(c.Nodes)-1].Alive })
	if err == nil {
		err = s.addNode(nil, append([]string{"--cluster-replace", fmt.Sprint(id)}, flags...))
	}
	if err != nil {
		return 0, err
	}
	_, err = s.Await("cluster", "safe-to-stop", "1")
	return time.Since(s.Others[len(s.Others)-1].Began), err
}

// Await repeats a command of Polylog's command line until it succeeds, and returns its output.
func (s *Server) Await(args ...string) ([]byte, error) {
	return s.await(func([]byte) bool { return true }, args...)
}

// await is like Await, but also repeats the command until ok accepts its output.
func (s *Server) await(ok func([]byte) bool, args ...string) (out []byte, err error) {
	for began := time.Now(); time.Since(began) < 5*time.Minute; time.Sleep(200 * time.Millisecond) {
		cmd := exec.Command(s.args[0], args...)
		cmd.Env = append(os.Environ(), "POLYLOG_HTTP=http://"+s.HTTP, "POLYLOG_BROKERS="+s.Addr)
		if out, err = cmd.Output(); err == nil && ok(out) {
			return bytes.TrimSpace(out), nil
		}
	}
	return nil, errors.Join(fmt.Errorf("polylog %s: not as expected after five minutes: %s", strings.Join(args, " "), out), err)
}
