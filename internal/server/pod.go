package server

import (
	"context"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/ops"
)

// This file adapts the start and the stop of a cluster's node to Kubernetes, whose DNS and Services learn of both late.

const (
	// podNameTime bounds awaitPodName, since a headless Service may publish only the pods that are ready.
	podNameTime  = time.Minute
	podNameEvery = 250 * time.Millisecond
	// podNameAnswers is how many answers in a row must be right, because each DNS server has its own cache.
	podNameAnswers = 6
	// podLingerTime is longer than Kafka's clients take to refresh their metadata, and Services to drop a pod.
	podLingerTime = 10 * time.Second
)

// ownPodName returns "" unless this node is a pod that advertises its name in a headless Service.
func (s *Server) ownPodName() string {
	hostname, _ := os.Hostname() // without one, no name is the pod's
	return podName(s.opts.Config.Cluster.Advertise, hostname)
}

// lingerAsPod hands a stopping pod's shards over, and keeps it serving for a while. The Service still sends it new
// clients at first. And Kafka's clients must learn the new leaders from it: once the pod's IP address is gone,
// nothing refuses their connections, so each attempt takes its whole timeout.
func (s *Server) lingerAsPod() {
	if s.ownPodName() == "" || s.State() != ops.Serving {
		return
	}
	s.log.Info("the pod hands its shards over, and stops once its clients have had time to notice", "after", podLingerTime)
	s.members.Leave()
	time.Sleep(podLingerTime)
}

// awaitPodName keeps a pod starting until its name resolves to it. A recreated pod has a new IP address, but DNS caches
// the old one, usually for 30 s. The other nodes find the pod anyway, and Kafka's clients do not. While it is starting,
// it gets no shards to lead, and no rollout or eviction takes the next pod.
func (s *Server) awaitPodName(ctx context.Context) error {
	name := s.ownPodName()
	if name == "" {
		return nil
	}
	s.unresolved.Store(new("DNS does not yet resolve " + name + " to this pod, so Kafka's clients could not reach it"))
	defer s.unresolved.Store(nil)
	limited, cancel := context.WithTimeout(ctx, podNameTime)
	defer cancel()
	resolves := func() bool {
		ips, _ := net.DefaultResolver.LookupNetIP(limited, "ip", name) // the name may not exist yet
		return slices.ContainsFunc(ips, func(ip netip.Addr) bool { return membership.IsLocal(ip.Unmap()) })
	}
	ticker := time.NewTicker(podNameEvery)
	defer ticker.Stop()
	if !awaitSteadily(resolves, ticker.C, limited.Done()) && ctx.Err() == nil {
		s.log.Warn("the node serves, though DNS does not resolve its name to it: does its Service have publishNotReadyAddresses?", "name", name)
	}
	return ctx.Err()
}

// podName returns the host of an address if it has the form POD.SERVICE.NAMESPACE.svc[.DOMAIN], and otherwise "".
func podName(address, hostname string) string {
	const svcLabel = 3
	host, _, _ := net.SplitHostPort(address) // the address may be empty
	if labels := strings.Split(host, "."); len(labels) > svcLabel && labels[0] == hostname && labels[svcLabel] == "svc" {
		return host
	}
	return ""
}

// awaitSteadily reports whether holds returns true podNameAnswers times in a row. After a false it waits for a tick.
func awaitSteadily(holds func() bool, ticks <-chan time.Time, giveUp <-chan struct{}) bool {
	for inARow := 0; inARow < podNameAnswers; {
		if holds() {
			inARow++
			continue
		}
		inARow = 0
		select {
		case <-ticks:
		case <-giveUp:
			return false
		}
	}
	return true
}
