package main

import (
	"errors"
	"flag"
	"path/filepath"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/test/harness"
)

var gateway = flag.Bool("gateway", harness.AtGateway(), "test a gateway in front of one node with data")

// besideFlags returns a node's flags for another node of its cluster, with free ports in place of
// the addresses. Clients that use TLS need that listener on every node.
func besideFlags(flags []string) []string {
	own := harness.WithoutAddresses(flags)
	for _, f := range flags {
		if name, _, _ := strings.Cut(f, "="); strings.HasSuffix(name, "-tls-listen") {
			own = append(own, name, "127.0.0.1:0")
		}
	}
	return own
}

// startGateway starts node 1 with the data, and returns node 2, its gateway.
func (e *env) startGateway(flags ...string) (*server, error) {
	beside, own := *e, besideFlags(flags)
	beside.dir, beside.recorder = filepath.Join(e.dir, "node-with-data"), nil
	if e.flagsOf != nil {
		own, flags = append(own, e.flagsOf(1)...), slices.Concat(flags, e.flagsOf(2))
	}
	data, err := beside.start(own...)
	if err != nil {
		return nil, err
	}
	token, err := e.cluster(data, "invite", "--listen", "127.0.0.1:0")
	if err != nil {
		return nil, errors.Join(err, data.stop())
	}
	s, err := e.start(append(slices.Clone(flags), "--cluster-gateway", "--cluster-join", token, "--cluster-listen", "127.0.0.1:0")...)
	if err != nil {
		return nil, errors.Join(err, data.stop())
	}
	s.others = []*server{data}
	return s, nil
}
