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
)

// A recreated pod has a new IP address, but Kubernetes' DNS caches the old one, usually for 30 s. The other nodes
// find the pod anyway, and Kafka's clients do not. So it goes on starting until its name resolves to it: until then it
// gets no shards to lead, and no rollout or eviction takes the next pod.

const (
	// podNameTime bounds that wait, since a headless Service may publish only the pods that are ready.
	podNameTime  = time.Minute
	podNameEvery = 250 * time.Millisecond
	// podNameAnswers is how many answers in a row must be right, because each DNS server has its own cache.
	podNameAnswers = 6
)

// awaitPodName returns at once unless this node is a pod that advertises its name in a headless Service.
func (s *Server) awaitPodName(ctx context.Context) error {
	hostname, _ := os.Hostname() // without one, no name is the pod's
	name := podName(s.opts.Config.Cluster.Advertise, hostname)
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
