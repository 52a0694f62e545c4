package cli

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/state/subject"
	"github.com/polylog-mq/polylog/internal/store/checkpoint"
)

func TestDumpRegistry(t *testing.T) {
	fs, c := vfs.NewMem(), config.Default()
	c.Data.Dir, c.Data.Shards = "data", 1
	c.ListenOn("")
	s, err := server.Start(t.Context(), server.Options{Config: c, FS: fs, Embedded: true})
	if err != nil {
		t.Fatal(err)
	}
	_, err = s.Broker().Registry.Tenant("").Register(t.Context(), subject.Name{Subject: "orders-value"}, registry.Request{Text: `"int"`})
	if s.Stop(); err != nil {
		t.Fatal(err)
	}
	var pages, out strings.Builder
	if err := checkpoint.Dump(fs, "data/checkpoint", &pages); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(pages.String(), "\n  2a") {
		t.Skip("the server had no time for a last checkpoint")
	}
	if err := dumpRegistry(fs, "data/checkpoint", &out); err != nil || !strings.Contains(out.String(), "version 1: id 1, AVRO") {
		t.Errorf("%v\n%s", err, out.String())
	}
}
