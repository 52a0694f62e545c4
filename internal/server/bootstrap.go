package server

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/definitions"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// ImportDefinitions imports definitions as RabbitMQ's load_definitions does: it creates missing
// objects, and overwrites users, policies and parameters. A definition that fails is named in
// the error, and the others are still imported.
func (s *Server) ImportDefinitions(file io.Reader) error {
	return definitions.Load(s, file)
}

// CreateFirstUser creates an administrator, given as name:password, with all permissions in the
// vhost /. It does nothing if a user other than guest exists.
func (s *Server) CreateFirstUser(user string) error {
	name, password, _ := strings.Cut(user, ":")
	if name == "" || password == "" {
		return errors.New("the first user is given as name:password")
	}
	b := s.Broker()
	for _, u := range b.Metadata.Users() {
		if u.Name != access.GuestName {
			return nil
		}
	}
	spec := &metadata.UserSpec{Name: name, Password: password, Tags: []string{access.AdministratorTag}}
	if _, err := broker.AwaitValue(func(done func(bool, error)) { b.Metadata.PutUser(shard.NoClient, spec, done) }); err != nil {
		return fmt.Errorf("creating the first user: %w", err)
	}
	grant := func(done func(error)) {
		b.Metadata.SetPermission(shard.NoClient, name, metadata.DefaultTenant, ".*", ".*", ".*", done)
	}
	if err := broker.Await(grant); err != nil {
		return fmt.Errorf("granting permissions to the first user: %w", err)
	}
	s.Logger().Info("the first user was created", "user", name)
	return nil
}
