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

// startThree starts the nodes 1 to 3, each in its own folder below dir, and returns the first. They
// start in parallel, because no node listens without a quorum.
func startThree(dir string, startNode func(id int, dir string) (*Server, error)) (*Server, error) {
	nodes, errs := make([]*Server, 3), make([]error, 3)
	var all sync.WaitGroup
	for i := range nodes {
		all.Go(func() {
			folder := filepath.Join(dir, fmt.Sprint("node-", i+1))
			errs[i] = os.Mkdir(folder, 0o755)
			if errs[i] == nil {
				nodes[i], errs[i] = startNode(i+1, folder)
			}
		})
	}
	all.Wait()
	if err := errors.Join(errs...); err != nil {
		for _, n := range nodes {
			if n != nil {
				err = errors.Join(err, n.Kill())
			}
		}
		return nil, err
	}
	nodes[0].Others = nodes[1:]
	return nodes[0], nil
}

// StartKafkaCluster starts three Kafka nodes with the settings of StartKafka and
// min.insync.replicas=2.
func StartKafkaCluster(cache, dir string) (*Server, error) {
	return startKafkaCluster(cache, dir, nil, "")
}

// securedKafka requires certificates between nodes, and SCRAM and an ACL on the listener for clients.
const securedKafka = `listener.security.protocol.map=CLIENTS:SASL_SSL,BROKERS:SSL,CONTROLLER:SSL,PLAINTEXT:PLAINTEXT
inter.broker.listener.name=BROKERS
listener.name.brokers.ssl.client.auth=required
listener.name.controller.ssl.client.auth=required
sasl.enabled.mechanisms=SCRAM-SHA-256
listener.name.clients.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:CN=localhost;User:ANONYMOUS`

// StartSecuredKafkaCluster is StartKafkaCluster with TLS between the nodes, and with a TLS listener
// on which User can log in. Server.Addr remains a plaintext listener, for administration.
func StartSecuredKafkaCluster(cache, dir string, secured *TLS) (*Server, error) {
	return startKafkaCluster(cache, dir, secured, securedKafka, "--add-scram", "SCRAM-SHA-256=[name="+User+",password="+User+"]")
}

func startKafkaCluster(cache, dir string, secured *TLS, settings string, formatFlags ...string) (*Server, error) {
	lib, err := InstallKafka(cache)
	if err != nil {
		return nil, err
	}
	var controllers, voters [3]string
	for i := range controllers {
		if controllers[i], err = freePort(); err != nil {
			return nil, err
		}
		voters[i] = fmt.Sprintf("%d@%s", i+1, controllers[i])
	}
	return startThree(dir, func(id int, dir string) (*Server, error) {
		return startBroker(lib, dir, controllers[id-1], secured, []string{
			fmt.Sprint("node.id=", id), "controller.quorum.voters=" + strings.Join(voters[:], ","), "min.insync.replicas=2", settings,
		}, formatFlags...)
	})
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
		out, err = cmd.Output()
		if err == nil && ok(out) {
			return bytes.TrimSpace(out), nil
		}
	}
	return nil, errors.Join(fmt.Errorf("polylog %s: not as expected after five minutes: %s", strings.Join(args, " "), out), err)
}
