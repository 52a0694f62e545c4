package main

import (
	"errors"
	"flag"
	"path/filepath"
	"slices"

	"github.com/polylog-mq/polylog/test/harness"
)

var gateway = flag.Bool("gateway", harness.AtGateway(), "test a gateway in front of one node with data")

// startGateway starts a node with data, and returns a gateway of it.
func (e *env) startGateway(flags ...string) (*server, error) {
	beside, own := *e, harness.WithoutAddresses(flags)
	beside.dir, beside.recorder = filepath.Join(e.dir, "node-with-data"), nil
	if e.flagsOf != nil {
		own = append(own, e.flagsOf(2)...)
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
