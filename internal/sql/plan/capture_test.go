package plan

import (
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect/feed"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// withSource is a CaptureCatalog whose every table has only a key.
type withSource struct {
	*memory
	upgraded bool
}

func (c withSource) RunsLatest() bool { return c.upgraded }

func (withSource) SourceTable(*syntax.FromConnector, bool) (string, *feed.Table, error) {
	return "shop", &feed.Table{Columns: []feed.Column{{Name: "id", Class: feed.Int}}, Key: []int{0}}, nil
}

func TestCaptureNeedsAnUpgradedServer(t *testing.T) {
	const text = "CREATE TABLE t FROM CONNECTOR shop TABLE 'public.t'"
	s, err := syntax.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	for want, catalog := range map[string]Catalog{"needs a server": newMemory(), "needs feature level 4": withSource{newMemory(), false}} {
		if _, err := Statement(s, text, catalog, nil); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	r, err := Statement(s, text, withSource{newMemory(), true}, nil)
	if err != nil {
		t.Fatal(err)
	}
	const capture = `{"connector":"shop","table":"public.t"}`
	stored := marshal(t, r.Relation) + marshal(t, r.Plan) + r.Plan.Explain()
	for _, want := range []string{
		`"captured":` + capture, `{"version":3,"mode":"persistent","stages":[{"capture":` + capture, "follow 'public.t' through connector `shop`: ID",
	} {
		if !strings.Contains(stored, want) {
			t.Errorf("%s lacks %s", stored, want)
		}
	}
}
