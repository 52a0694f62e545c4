package server

import (
	"context"
	"errors"
	"net"
	"net/http"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/web"
)

const protocolRegistry = "registry"

func registryProtocol() *protocol {
	return &protocol{
		name: protocolRegistry, title: "Schema registry", hint: "schemas: Avro, Protobuf, JSON Schema",
		endpoint:        func(c *config.Config) config.Endpoint { return c.Registry.Endpoint },
		optionalAddress: config.DefaultRegistry,
		alpn:            []string{"h2", "http/1.1"},
		start:           func(s *Server) (service, error) { return registryService{s.newHTTPServer(web.NewRegistry(s))}, nil },
	}
}

// registryService adapts an HTTP server to the service interface.
type registryService struct{ *http.Server }

// Serve implements service. A node closes its listeners before it calls Shutdown, which net/http
// reports as an error.
func (r registryService) Serve(l net.Listener) error {
	if err := r.Server.Serve(l); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

// Shutdown implements service.
func (r registryService) Shutdown(ctx context.Context) {
	if r.Server.Shutdown(ctx) != nil {
		_ = r.Close() // its error is that of closing the listeners again
	}
}

// The user may run another schema registry on the default port. If Polylog's empty registry
// took that port, say after a reboot, it would assign ids that stored records already use. So
// the default port is used only with a data folder that has had it from the start. An empty
// file with this name marks such a folder.
const registryMarker = "REGISTRY"

// formatFile exists in every data folder that a server has used.
const formatFile = "FORMAT"

// chooseRegistryPort turns the registry's default address off unless the data folder is new or
// has the registryMarker file. It reports whether the folder may use the default address.
func (s *Server) chooseRegistryPort() (allowed bool) {
	exists := func(name string) bool {
		_, err := s.opts.FS.Stat(s.opts.FS.PathJoin(s.opts.Config.Data.Dir, name))
		return err == nil
	}
	c := &s.opts.Config.Registry
	allowed = exists(registryMarker) || !exists(formatFile)
	if !allowed && c.Listen == config.DefaultRegistry && !c.ListenGiven {
		c.Listen = ""
		s.log.Info("the schema registry's port is off by default in this data folder", "turn it on with", "--registry-listen "+config.DefaultRegistry)
	}
	return allowed
}

// markRegistryPort creates the registryMarker file in the open data folder, unless another
// program has the default port. If that fails, the only effect is that the port stays off at
// the next start.
func (s *Server) markRegistryPort() {
	fs, c := s.opts.FS, &s.opts.Config
	path := fs.PathJoin(c.Data.Dir, registryMarker)
	if _, err := fs.Stat(path); err == nil || c.Registry.Listen != "" && s.Address(protocolRegistry, false) == "" {
		return
	}
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err == nil {
		err = f.Close()
	}
	var dir vfs.File
	if err == nil {
		dir, err = fs.OpenDir(c.Data.Dir)
	}
	if err == nil {
		err = errors.Join(dir.Sync(), dir.Close())
	}
	if err != nil {
		s.log.Warn("cannot mark the data folder: the next start needs --registry-listen to open the schema registry's port", "error", err)
	}
}
