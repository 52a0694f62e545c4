package main

import (
	"errors"

	"github.com/polylog-mq/polylog/bench/peer"
)

// prepared takes the results of starting a server, and runs further steps. If one fails, it stops the server.
func prepared(s *peer.Server, err error, steps ...func() error) (*peer.Server, error) {
	if err != nil {
		return nil, err
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return nil, errors.Join(err, s.Stop())
		}
	}
	return s, nil
}

// startThree starts three Polylog nodes, and waits until each leads its share of the shards.
func startThree(program, dir string, flags ...string) (*peer.Server, error) {
	flags = append(flags, "--memory-cache", "15%") // a third of one node's default
	s, err := peer.StartPolylog(program, dir, flags...)
	return prepared(s, err, func() error { return s.Grow(flags...) }, s.AwaitSpread)
}

// startSecuredThree is startThree with a user, and a TLS listener for one protocol.
func (l *loads) startSecuredThree(program, dir, protocol string) (*peer.Server, error) {
	flags, err := l.tls.PolylogFlags(dir, protocol)
	if err != nil {
		return nil, err
	}
	s, err := startThree(program, dir, flags...)
	return prepared(s, err, s.AddUser)
}
