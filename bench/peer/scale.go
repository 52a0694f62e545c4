package peer

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"
)

// clusterStatus is the output of 'polylog cluster status'.
type clusterStatus struct {
	Health string
	Nodes  []struct {
		ID    int
		Alive bool
	}
	Shards []struct {
		ID, Leader, Preferred int
		Voters                []int
	}
	// Settled is nil in a build that cannot move shards.
	Settled *bool
}

// awaitStatus returns the first status of a Polylog cluster that ok accepts.
func (s *Server) awaitStatus(ok func(*clusterStatus) bool) (status *clusterStatus, err error) {
	_, err = s.await(func(out []byte) bool {
		status = new(clusterStatus)
		return json.Unmarshal(out, status) == nil && ok(status)
	}, "cluster", "status", "--format", "json")
	return status, err
}

// spread reports whether no shard is to be moved, and each has its preferred leader.
func (c *clusterStatus) spread() bool {
	for _, x := range c.Shards {
		if c.Settled == nil {
			x.Preferred = x.ID%3 + 1
		}
		if x.ID > 0 && x.Leader != x.Preferred {
			return false
		}
	}
	return c.Health == "ok" && (c.Settled == nil || *c.Settled)
}

func (c *clusterStatus) newest() int { return c.Nodes[len(c.Nodes)-1].ID }

// holds returns the number of shards in which a node votes.
func (c *clusterStatus) holds(node int) (n int) {
	for _, x := range c.Shards {
		if slices.Contains(x.Voters, node) {
			n++
		}
	}
	return n
}

// AwaitSpread returns when each node of a Polylog cluster has and leads its share of the shards.
func (s *Server) AwaitSpread() error {
	_, err := s.awaitStatus((*clusterStatus).spread)
	return err
}

// GrowTo adds nodes to a Polylog cluster until it has the given number, and waits until each has
// its share of the shards.
func (s *Server) GrowTo(nodes int, flags ...string) error {
	for len(s.Nodes()) < nodes {
		if err := s.addNode(nil, flags); err != nil {
			return err
		}
	}
	_, err := s.awaitStatus(func(c *clusterStatus) bool { return len(c.Nodes) == nodes && c.holds(c.newest()) > 0 && c.spread() })
	return err
}

// killNewest kills the newest node of a cluster, and forgets it.
func (s *Server) killNewest() error {
	last := s.Others[len(s.Others)-1]
	s.Others = s.Others[:len(s.Others)-1]
	return last.Kill()
}

// RetireNewest moves all replicas off the newest node of a Polylog cluster, and removes it.
func (s *Server) RetireNewest() error {
	c, err := s.awaitStatus((*clusterStatus).spread)
	if err != nil {
		return err
	}
	s.Others[len(s.Others)-1].stopped.Store(true) // it exits by itself
	_, err = s.Await("cluster", "retire", fmt.Sprint(c.newest()))
	return errors.Join(err, s.killNewest())
}

// LoseNewest kills the newest node of a Polylog cluster, and returns when the others have replaced
// its replicas.
func (s *Server) LoseNewest() error {
	if err := s.killNewest(); err != nil {
		return err
	}
	_, err := s.awaitStatus(func(c *clusterStatus) bool { return c.holds(c.newest()) == 0 && c.Health == "ok" })
	return err
}

// PartitionsOnNewest reports for each partition of a topic whether the newest node has a replica.
func (s *Server) PartitionsOnNewest(topic string) (held []bool, err error) {
	c, err := s.awaitStatus((*clusterStatus).spread)
	if err != nil {
		return nil, err
	}
	shards, err := s.ShardsOf(topic)
	for _, shard := range shards {
		held = append(held, slices.Contains(c.Shards[shard].Voters, c.newest()))
	}
	return held, err
}

// ShardsOf returns the shard of each partition of a Polylog topic.
func (s *Server) ShardsOf(topic string) (shards []int, err error) {
	var described struct{ Partitions []struct{ Shard int } }
	if err := s.get("/v1/topics/"+topic, time.Minute, &described); err != nil {
		return nil, err
	}
	for _, p := range described.Partitions {
		shards = append(shards, p.Shard)
	}
	return shards, nil
}

// UsageByNode returns the resource usage of each node's own process, in the order of Nodes.
func (s *Server) UsageByNode() (all []Usage, err error) {
	for _, n := range s.Nodes() {
		u, failed := n.usageOf(n.cmd.Process.Pid)
		all, err = append(all, u), errors.Join(err, failed)
	}
	return all, err
}

// Program returns the path of a Polylog server's binary.
func (s *Server) Program() string { return s.args[0] }
