package monitorcmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/state/subject"
	"github.com/polylog-mq/polylog/internal/store/checkpoint"
)

func TestDumpRegistry(t *testing.T) {
	fs, c := vfs.NewMem(), config.Default()
	c.Data.Dir, c.Data.Shards = "data", 1
	c.ListenOn("")
	// A server writes a last checkpoint only if it has time for one, so restart it until it has.
	var pages, out strings.Builder
	for attempt := 0; !strings.Contains(pages.String(), fmt.Sprintf("\n  %02x", byte(shard.KindSubject))); attempt++ {
		if attempt == 100 {
			t.Fatal("no checkpoint has the registry's pages")
		}
		s, err := server.Start(t.Context(), server.Options{Config: c, FS: fs, Embedded: true})
		if err != nil {
			t.Fatal(err)
		}
		_, err = s.Broker().Registry.Tenant("").Register(t.Context(), subject.Name{Subject: "orders-value"}, registry.Request{Text: `"int"`})
		s.Stop()
		if err != nil {
			t.Fatal(err)
		}
		if err := checkpoint.Dump(fs, "data/checkpoint", &pages); err != nil {
			t.Fatal(err)
		}
	}
	if err := dumpRegistry(fs, "data/checkpoint", &out); err != nil || !strings.Contains(out.String(), "version 1: id 1, AVRO") {
		t.Errorf("%v\n%s", err, out.String())
	}
}
