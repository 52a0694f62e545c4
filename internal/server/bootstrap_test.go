package server

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/state/access"
)

func TestFirstUser(t *testing.T) {
	s := start(t, vfs.NewMem(), settings())
	for _, bad := range []string{"", "ann", ":pw", "ann:"} {
		if s.CreateFirstUser(bad) == nil {
			t.Errorf("%q is taken", bad)
		}
	}
	for _, user := range []string{"ann:p:w", "bob:pw"} { // the second call does nothing
		if err := s.CreateFirstUser(user); err != nil {
			t.Fatal(err)
		}
	}
	b := s.Broker()
	u := b.Metadata.User("ann")
	if u == nil || !u.HasTag(access.AdministratorTag) || !b.Metadata.Authenticate("ann", "p:w", false) ||
		!b.Metadata.MayEnter("ann", "/") || b.Metadata.User("bob") != nil {
		t.Errorf("the users are %v", b.Metadata.Users())
	}
	err := s.ImportDefinitions(strings.NewReader(`{"users":[{"name":"eve","password":"pw","tags":""}],"queues":[{"name":"q","vhost":"/"}]}`))
	if err != nil {
		t.Fatal(err)
	}
	if b.Metadata.User("eve") == nil || b.Queue("/", "q") == nil {
		t.Error("definitions were imported, and something is not there")
	}
	if err := s.ImportDefinitions(strings.NewReader(`{"queues":[{"name":"q","vhost":"gone"}]}`)); err == nil ||
		!strings.Contains(err.Error(), "gone") {
		t.Errorf("a queue that cannot be: %v", err)
	}
}

func TestClientsWaitForPrepare(t *testing.T) {
	var client net.Conn
	s, err := Start(t.Context(), Options{Config: settings(), FS: vfs.NewMem(), Embedded: true, Prepare: func(s *Server) (err error) {
		if client, err = net.Dial("tcp", s.Address("redis", false)); err != nil {
			return err
		}
		t.Cleanup(func() { client.Close() })
		fmt.Fprint(client, "*2\r\n$6\r\nEXISTS\r\n$4\r\njobs\r\n")
		if s.State() != ops.Starting {
			t.Errorf("before the import the server is %s", s.State())
		}
		return s.ImportDefinitions(strings.NewReader(`{"users":[{"name":"ann","password":"pw","tags":""}],"redis_streams":[{"name":"jobs"}],
			"sql_statements":[{"statement":"CREATE STREAM a (n INT) WITH (KAFKA_TOPIC='a', VALUE_FORMAT='JSON', PARTITIONS=1)"},
			{"statement":"CREATE STREAM b AS SELECT * FROM a"}]}`))
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Stop()
	if answer, err := bufio.NewReader(client).ReadString('\n'); answer != ":1\r\n" {
		t.Errorf("a client that came before the import has received %q, %v", answer, err)
	}

	refused := errors.New("no such file")
	_, err = Start(t.Context(), Options{Config: settings(), FS: vfs.NewMem(), Embedded: true, Prepare: func(*Server) error { return refused }})
	if !errors.Is(err, refused) {
		t.Errorf("the start has ended with %v", err)
	}
}
