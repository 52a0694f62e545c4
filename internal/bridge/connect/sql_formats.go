package connect

import (
	"errors"
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
)

// The default converter expects a schema in each record, which no SQL query writes. This file names all the settings
// that a sink then needs, so that its user does not meet them one error at a time.

// formatSettings has the end of the setting with which a sink reads each plugin.SQLTopic.KeyFormat or ValueFormat.
var formatSettings = map[string]string{
	"JSON":          ".schemas.enable=false",
	"JSON_SR":       "=JsonSchemaConverter",
	"AVRO":          "=AvroConverter",
	"PROTOBUF":      "=ProtobufConverter",
	"KAFKA STRING":  "=StringConverter",
	"KAFKA INTEGER": "=IntegerConverter",
	"KAFKA BIGINT":  "=LongConverter",
}

// formatProblem returns why a sink's converters cannot read the topic of a SQL query, with the cure, or "".
func (u *setup) formatProblem(topic string, t *plugin.SQLTopic) string {
	var settings []string
	for _, side := range [...]struct{ setting, format string }{{"key.converter", t.KeyFormat}, {"value.converter", t.ValueFormat}} {
		p := u.partAt(side.setting + ".")
		if end := formatSettings[side.format]; end != "" && p.class == convert.JSONClass && p.config.Bool("schemas.enable") {
			settings = append(settings, side.setting+end)
		}
	}
	if settings == nil {
		return ""
	}
	cure := "set " + strings.Join(settings, " ")
	if u.class.NeedsTypes && t.AvroCopy != "" {
		return fmt.Sprintf("%s. If the sink's table exists and has no such columns, it is enough to %s", t.UntypedProblem(topic), cure)
	}
	return fmt.Sprintf("the converters expect JSON with a schema in each record, but SQL writes %q in another format: %s", topic, cure)
}

// checkSQLFormats warns of the topics of SQL queries that a sink cannot read.
func (s *Service) checkSQLFormats(u *setup, tenant string, config rest.Config) {
	if s.opts.SQLTopics == nil {
		return
	}
	byTopic := s.opts.SQLTopics(s.broker.Metadata.Jobs(), tenant)
	for _, name := range s.claimedTopics(tenant, config) {
		described := byTopic[name]
		if problem := u.formatProblem(name, &described); problem != "" {
			u.warn(topicsName, "%s", problem)
			return
		}
	}
}

// explainFormat replaces the cause of a converter's error by the formatProblem of the record's topic, if there is one.
func (s *sinkRun) explainFormat(input int, bad *recordError) {
	if bad.class != convert.JSONClass {
		return
	}
	if problem := s.formatProblem(s.partitions[input].Topic, &s.sqlTopics[input]); problem != "" {
		bad.err = plugin.RepairableError{Err: errors.New(problem)}
	}
}
