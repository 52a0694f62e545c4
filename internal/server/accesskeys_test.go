package server

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// TestSecretsOfAccessKeys: secrets are stored encrypted, and only a server with the same key
// can decrypt them.
func TestSecretsOfAccessKeys(t *testing.T) {
	fs := vfs.NewMem()
	c := config.Default()
	c.Data.Dir, c.Data.Shards = "data", 2
	c.ListenOn("")
	c.AWS.Listen = "127.0.0.1:0"
	start := func() *Server {
		t.Helper()
		s, err := Start(t.Context(), Options{Config: c, FS: fs})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Stop)
		return s
	}
	s := start()
	type made struct {
		id, secret string
		err        error
	}
	create := func(k access.AccessKey, secret string) made {
		t.Helper()
		done := make(chan made, 1)
		s.CreateAccessKey(nil, k, secret, func(id, secret string, err error) { done <- made{id, secret, err} })
		return <-done
	}
	if got := create(access.AccessKey{User: "nobody"}, ""); !errors.Is(got.err, broker.ErrUnknownUser) {
		t.Error(got.err)
	}
	random := create(access.AccessKey{User: "guest"}, "")
	given := create(access.AccessKey{ID: "mine", User: "guest", Tenant: "/"}, "own secret")
	if random.err != nil || given.err != nil || len(random.secret) < 40 || !strings.HasPrefix(random.id, "AKIA") || given.id != "mine" {
		t.Fatalf("made were %+v, %+v", random, given)
	}
	if sealed := s.Broker().Metadata.AccessKey("mine").Sealed; strings.Contains(string(sealed), "own secret") {
		t.Error("the secret is stored as it is")
	}
	s.Stop()
	s = start()
	for _, k := range []made{random, given} {
		if got, ok := s.keys.Key(k.id); !ok || string(got.Secret) != k.secret || got.User != "guest" || got.Tenant != "" {
			t.Errorf("after a restart %s is %+v", k.id, got)
		}
	}
	s.Stop()
	f, err := fs.Create("data/"+vaultFile, vfs.WriteCategoryUnspecified)
	if err == nil {
		_, err = io.WriteString(f, strings.Repeat("ab", vaultKey))
	}
	if err = errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	s = start()
	if _, ok := s.keys.Key("mine"); ok || !s.keys.Any() {
		t.Error("another key opens the secret, or the lack of one lets everybody in")
	}
}
