package server

import (
	"os"
	"path/filepath"
	"sync"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/connect/debezium"
	"github.com/polylog-mq/polylog/internal/bridge/connect/httpsink"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgcdc"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgsink"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/s3sink"
	"github.com/polylog-mq/polylog/internal/bridge/connect/webhook"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/osfs"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/web"
)

func connectProtocol() *protocol {
	return &protocol{
		name: "connect", title: "Connectors", hint: "Kafka Connect's REST API; or run polylog connector",
		endpoint: func(c *config.Config) config.Endpoint { return c.Connect.Endpoint },
		alpn:     []string{"h2", "http/1.1"},
		start:    func(s *Server) (service, error) { return s.newHTTPService("connect", web.NewConnect(s)), nil },
	}
}

// spoolFolder holds the temporary files of connectors, in the data folder.
const spoolFolder = "connect"

// connectors is a node's service for connectors, with their temporary files.
type connectors struct {
	*connect.Service
	mu sync.Mutex
	// spool is "" until a connector needs the folder.
	spool string
}

// prepareConnectors creates what connectors need. It creates no file.
func (s *Server) prepareConnectors() {
	c, settings := new(connectors), &s.opts.Config.Connect
	c.Service = connect.New(connect.Options{
		Broker: s.Broker(), Clock: s.opts.Clock, Scheduler: clock.Goroutines{}, Logger: s.log, Budget: s.jobMemory.Transfers,
		Classes: []*plugin.Class{
			pgcdc.Class(nil), pgsink.Class(nil), s3sink.Class(), httpsink.Class(), httpsink.ConfluentClass(), webhook.Class(),
		},
		Transforms: debezium.Transforms(), Secrets: s.connectorSecrets(), SQLTopics: sql.SinkTopics,
		Dial: s.Egress().DialContext, Through: s.Egress().Through, NodeCredentials: settings.NodeCredentials, Version: s.opts.Version,
		SpoolDir: func() (_ string, err error) {
			c.mu.Lock()
			defer c.mu.Unlock()
			if c.spool == "" {
				c.spool, err = s.createSpool()
			}
			return c.spool, err
		},
	})
	s.connectors.Store(c)
}

// createSpool returns an empty folder. The data folder of an embedded server may be in memory.
func (s *Server) createSpool() (string, error) {
	if s.opts.Embedded {
		return os.MkdirTemp("", "polylog-connect-")
	}
	dir := filepath.Join(s.dataDir(), spoolFolder)
	if err := osfs.New().RemoveAll(dir); err != nil {
		return "", err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return "", err
	}
	return dir, nil
}

// closeConnectors waits for the connectors, whose jobs are closed, and removes their temporary files.
func (s *Server) closeConnectors() {
	c := s.connectors.Load()
	c.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.spool != "" {
		s.closing("the temporary files of connectors", osfs.New().RemoveAll(c.spool))
	}
}

// Connectors returns the service for connectors, or nil until the node has started.
func (s *Server) Connectors() *connect.Service {
	if c := s.connectors.Load(); c != nil && s.Jobs() != nil {
		return c.Service
	}
	return nil
}
