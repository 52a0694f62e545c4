package cluster

import (
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/lab"
)

// proxied is a cluster of three whose connections a test can cut.
type proxied struct {
	proxies *lab.Proxies
	servers map[uint64]*harness.Server
}

// threeProxied starts a cluster of three nodes behind proxies.
func threeProxied(t *testing.T, flags ...string) *proxied {
	t.Helper()
	p := &proxied{proxies: lab.NewProxies(t)}
	listen, advertise := p.proxies.Add(1)
	first := harness.Start(t, flags...)
	tokens := []string{invite(t, first, "--listen", listen, "--advertise", advertise), invite(t, first)}
	p.servers = map[uint64]*harness.Server{1: first}
	for i, token := range tokens {
		id := uint64(i + 2)
		listen, advertise = p.proxies.Add(id)
		joining := []string{"--cluster-join", token, "--cluster-listen", listen, "--cluster-advertise", advertise}
		p.servers[id] = harness.Start(t, append(joining, flags...)...)
	}
	until(t, first, "healthy", healthy)
	return p
}

// isolate cuts a node off from the other two until heal is called. Clients still reach it.
func (p *proxied) isolate(node uint64) (heal func()) {
	return p.sever(func(from, to uint64) bool { return from == node || to == node })
}

// sever cuts the selected connections between nodes until heal is called.
func (p *proxied) sever(severs func(from, to uint64) bool) (heal func()) {
	return p.proxies.Sever(p.servers, severs)
}
