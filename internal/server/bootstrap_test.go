package server

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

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
	if u := b.Metadata.User("ann"); u == nil || !u.HasTag(access.AdministratorTag) || !b.Metadata.Authenticate("ann", "p:w", false) || !b.Metadata.MayEnter("ann", "/") || b.Metadata.User("bob") != nil {
		t.Errorf("the users are %v", b.Metadata.Users())
	}
	if err := s.ImportDefinitions(strings.NewReader(`{"users":[{"name":"eve","password":"pw","tags":""}],"queues":[{"name":"q","vhost":"/"}]}`)); err != nil {
		t.Fatal(err)
	}
	if b.Metadata.User("eve") == nil || b.Queue("/", "q") == nil {
		t.Error("definitions were imported, and something is not there")
	}
	if err := s.ImportDefinitions(strings.NewReader(`{"queues":[{"name":"q","vhost":"gone"}]}`)); err == nil || !strings.Contains(err.Error(), "gone") {
		t.Errorf("a queue that cannot be: %v", err)
	}
}
