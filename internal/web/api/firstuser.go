package api

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/web/rabbitapi"
)

// Import makes what definitions say, as RabbitMQ's load_definitions does: what is missing
// is made, and users, policies and parameters become as they are there. What cannot be
// here is in the error, and stops nothing.
func Import(s *server.Server, definitions io.Reader) error {
	return rabbitapi.Import(s.Broker(), s.Logger(), definitions)
}

// FirstUser makes an administrator with all permissions in the vhost /, given as
// name:password, unless somebody but the default user is there.
func FirstUser(s *server.Server, user string) error {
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
	done := make(chan error, 1)
	b.Metadata.PutUser(&metadata.UserSpec{Name: name, Password: password, Tags: []string{access.AdministratorTag}}, func(_ bool, err error) { done <- err })
	if err := <-done; err != nil {
		return fmt.Errorf("making the first user: %w", err)
	}
	b.Metadata.SetPermission(name, metadata.DefaultTenant, ".*", ".*", ".*", func(err error) { done <- err })
	if err := <-done; err != nil {
		return fmt.Errorf("letting the first user in: %w", err)
	}
	s.Logger().Info("the first user was made", "user", name)
	return nil
}
