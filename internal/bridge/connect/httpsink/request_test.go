package httpsink

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/record"
)

func TestRecordID(t *testing.T) {
	idOf := func(change func(*origin, *plugin.SinkRecord)) string {
		from := origin{name: "orders", id: [16]byte{1}, partition: 2}
		r := &plugin.SinkRecord{Raw: record.Record{Offset: 41, Key: []byte("k"), Value: []byte("v")}, EntryID: record.EntryID{Time: 1000, Seq: 1}}
		change(&from, r)
		return from.recordID(r)
	}
	// Endpoints remember ids across upgrades, so this one must never change.
	const want = "rec_c9e122a9d9e7b9b450100085574bd49f_2_41"
	if onMirror := idOf(func(from *origin, _ *plugin.SinkRecord) { from.id[0]++ }); onMirror != want {
		t.Errorf("the id is %s", onMirror)
	}
	seen := map[string]bool{idOf(func(*origin, *plugin.SinkRecord) {}): true}
	for name, change := range map[string]func(*origin, *plugin.SinkRecord){
		"entry id": func(_ *origin, r *plugin.SinkRecord) { r.EntryID.Time++ },
		"value":    func(_ *origin, r *plugin.SinkRecord) { r.Raw.Value = nil },
		"key":      func(_ *origin, r *plugin.SinkRecord) { r.Raw.Key = nil },
		"tenant":   func(from *origin, _ *plugin.SinkRecord) { from.tenant = "other" },
		"topic":    func(from *origin, _ *plugin.SinkRecord) { from.name = "other" },
	} {
		id := idOf(change)
		if seen[id] {
			t.Errorf("a record with another %s has the same id", name)
		}
		seen[id] = true
	}
}
