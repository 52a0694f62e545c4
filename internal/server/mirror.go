package server

import (
	"net/http"

	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/kafka"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/polylog"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/ops/definitions"
)

// prepareMirrors creates the kind of job that mirrors are. It runs before the protocols start, so
// that a mirrored registry or item is never open to writes.
func (s *Server) prepareMirrors() {
	var role *kafka.Role
	if s.opts.Config.Connect.NodeCredentials {
		role = kafka.NewRole(http.DefaultTransport) // the dialer for users' addresses refuses a metadata service
	}
	dial := func(spec *mirror.Spec) (source.Source, error) { return s.dialMirror(spec, role) }
	kind := &mirror.Kind{
		Broker: s.Broker(), Clock: s.opts.Clock, Logger: s.log, Budget: s.jobMemory.Transfers,
		Dial: dial, Secrets: s.secrets(), Transport: s.Egress().Transport, Go: func(f func()) { go f() },
	}
	s.Broker().Registry.SetMirrors(kind)
	s.Broker().Items.SetMirrors(kind)
	s.Broker().Metadata.GuardCopies(definitions.CopyGuard(kind))
	s.mirrors.Store(kind)
}

// dialMirror returns the source of a mirror.
func (s *Server) dialMirror(spec *mirror.Spec, role *kafka.Role) (source.Source, error) {
	if !polylog.Names(&spec.Source) {
		return kafka.Open(&spec.Source, s.Egress(), role)
	}
	from, err := polylog.Dial(&spec.Source, polylog.Options{
		Broker: s.Broker(), Transport: s.Egress().Transport(),
		Follow:  func(document []byte) ([]source.Skipped, error) { return definitions.Follow(s, document) },
		Preview: func(document []byte) ([]string, error) { return definitions.PreviewFollow(s, document) },
	})
	if err != nil {
		return nil, err
	}
	return from, nil
}

// Mirrors returns the kind of job that mirrors are, or nil until the node has started.
func (s *Server) Mirrors() *mirror.Kind { return s.mirrors.Load() }
