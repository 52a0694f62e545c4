package sql

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// SinkTopics describes the topics of a tenant's streams and tables for sink connectors. A mere declaration does not
// change how records are read, because any reader of a topic may add one.
func SinkTopics(now *metadata.JobsAndRelations, tenant string) map[string]plugin.SQLTopic {
	byTopic, captured := map[string]plugin.SQLTopic{}, fedByCaptures(now, tenant)
	for _, stored := range now.Relations.All(tenant) {
		r := decodeRelation(stored).declared
		if r == nil {
			continue
		}
		t := byTopic[r.Topic]
		t.Table = t.Table || r.Table
		if r.Derived {
			t.Derived, t.Exact = true, r.Table && captured[r.Name]
			if r.KeyFormat.Window != "" {
				t.Window = plugin.KeyWindow{Cut: r.KeyFormat.CutWindow, Column: r.Columns[0].Name}
			} else if len(r.Layout().KeyColumns) == 1 {
				t.KeyColumn = r.Columns[0].Name
			}
			describeFormats(&t, r)
		}
		byTopic[r.Topic] = t
	}
	return byTopic
}

// describeFormats sets the fields from which connectors word their advice about the topic of a query.
func describeFormats(t *plugin.SQLTopic, r *plan.Relation) {
	name := func(spec format.Spec, columns []types.Field) string {
		mayBeEnvelope := spec.Name == format.JSON && slices.ContainsFunc(columns, func(c types.Field) bool { return c.Name == "payload" })
		switch {
		case len(columns) == 0 || mayBeEnvelope:
			return ""
		case spec.Name == format.Kafka:
			return fmt.Sprint(spec.Name, " ", columns[0].Type)
		}
		return string(spec.Name)
	}
	layout := r.Layout()
	t.KeyFormat, t.ValueFormat = name(r.KeyFormat, layout.KeyColumns), name(r.ValueFormat, layout.ValueColumns)
	if r.Table && r.KeyFormat.Window == "" && r.ValueFormat.Name == format.JSON {
		t.AvroCopy = fmt.Sprintf("CREATE TABLE %s WITH (KAFKA_TOPIC=%s, FORMAT='AVRO') AS SELECT * FROM %s",
			syntax.FormatName(r.Name+plugin.AvroSuffix), syntax.QuoteString(r.Topic+plugin.AvroSuffix), syntax.FormatName(r.Name))
	}
	if r.Captured != nil {
		t.Connector, t.SourceTable = r.Captured.Connector, r.Captured.Table
	}
}

// fedByCaptures returns the names of the captured tables, and of the streams and tables downstream of any.
func fedByCaptures(now *metadata.JobsAndRelations, tenant string) map[string]bool {
	names := map[string]bool{}
	for _, r := range now.Relations.All(tenant) {
		if r.Captured {
			names[r.Name] = true
		}
	}
	for known := 0; known < len(names); {
		known = len(names)
		for _, j := range now.Jobs.All() {
			if j.Tenant == tenant && slices.ContainsFunc(j.Reads, func(name string) bool { return names[name] }) {
				for _, name := range j.Writes {
					names[name] = true
				}
			}
		}
	}
	return names
}
