package plan

import (
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect/feed"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// withSource is a CaptureCatalog whose every table has only a key.
type withSource struct{ *memory }

func (withSource) SourceTable(*syntax.FromConnector, bool) (string, *feed.Table, error) {
	return "shop", &feed.Table{Columns: []feed.Column{{Name: "id", Class: feed.Int}}, Key: []int{0}}, nil
}

func TestCaptureNeedsAServer(t *testing.T) {
	const text = "CREATE TABLE t FROM CONNECTOR shop TABLE 'public.t'"
	s, err := syntax.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Statement(s, text, newMemory(), nil); !strings.Contains(fmt.Sprint(err), "needs a server") {
		t.Errorf("without a server: %v", err)
	}
	r, err := Statement(s, text, withSource{newMemory()}, nil)
	if err != nil {
		t.Fatal(err)
	}
	const capture = `{"connector":"shop","table":"public.t"}`
	stored := marshal(t, r.Relation) + marshal(t, r.Plan) + r.Plan.Explain()
	for _, want := range []string{
		`"captured":` + capture,
		`{"version":3,"mode":"persistent","stages":[{"capture":` + capture,
		"follow 'public.t' through connector `shop`: ID",
	} {
		if !strings.Contains(stored, want) {
			t.Errorf("%s lacks %s", stored, want)
		}
	}
}
