package connect

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/protocol/redis/fields"
	"github.com/polylog-mq/polylog/internal/record"
)

// How a Redis entry is stored depends on its fields (docs/reference/mapping.md). A sink gets every entry in one
// form instead, which has all that XRANGE returns.

// The setting that chooses the form, and its values.
const (
	streamFormatName = "stream.format"

	formatAuto   = "auto"
	formatEntry  = "entry"
	formatFields = "fields"
	formatStored = "stored"
)

// presented returns what the converters read for a record. A changed value is in the pipeline's arena.
func (s *sinkRun) presented(r *plugin.SinkRecord) (_ record.Record, err error) {
	switch {
	case s.format == formatStored, r.Raw.Timestamp == job.DamagedTime,
		s.format == formatAuto && (!s.task.inputs[r.Input].isStream || !mayBeEntry(&r.Raw)):
		return r.Raw, nil
	case s.format == formatFields:
		s.entry, err = appendFields(s.entry[:0], fields.Unpack(nil, &r.Raw))
	default:
		s.entry = appendEntry(s.entry[:0], r.EntryID, fields.Unpack(nil, &r.Raw))
	}
	return record.Record{Offset: r.Raw.Offset, Timestamp: r.Raw.Timestamp, Key: r.Raw.Key, Value: s.pipeline.arena.Copy(s.entry)}, err
}

// noteOmission reports, once in a run, a converted entry with a field that the sink will not write.
func (s *sinkRun) noteOmission(r *plugin.SinkRecord) {
	if s.omits || s.format != formatStored || !s.class.OmitsHeaders || !s.task.inputs[r.Input].isStream || !mayBeEntry(&r.Raw) {
		return
	}
	for name := range r.Raw.Headers.All() {
		if !record.InternalHeader(name) && slices.ContainsFunc(r.Headers, func(h plugin.Header) bool { return h.Name == string(name) }) {
			text := s.describe(fmt.Errorf("entries of %q are written without their field %q, which is a header: "+
				"set stream.format to entry or fields, or remove the header with the transform DropHeaders", s.partitions[r.Input].Topic, name))
			s.task.update(func(sh *shared) { sh.omission = text })
			s.omits = true
			return
		}
	}
}

var errNoObject = &recordError{
	"VALUE_CONVERTER",
	"",
	errors.New("the entry repeats a field or is not UTF-8, so it is no JSON object: use stream.format=entry"),
}

// appendFields appends a JSON object with a member for each field. fields has names and values in turn.
func appendFields(dst []byte, fields [][]byte) ([]byte, error) {
	names := map[string]bool{}
	dst = append(dst, '{')
	for i := 0; i+1 < len(fields); i += 2 {
		name := data.StringOf(fields[i])
		if names[name.Text()] || !utf8.Valid(fields[i]) || !utf8.Valid(fields[i+1]) {
			return dst, errNoObject
		}
		names[name.Text()] = true
		if i > 0 {
			dst = append(dst, ',')
		}
		dst, _ = convert.AppendJSON(dst, data.Datum{Value: name}) // every string has a JSON form
		dst, _ = convert.AppendJSON(append(dst, ':'), data.Datum{Value: data.StringOf(fields[i+1])})
	}
	return append(dst, '}'), nil
}

// mayBeEntry reports whether a Redis client can have written a record. An entry that begins with the field "value"
// has no header of its own, so only the headers of AMQP, which no field can become, show that a record is not one.
func mayBeEntry(r *record.Record) bool {
	isMessage := false
	for name := range r.Headers.All() {
		if string(name) == record.HeaderRedisFields {
			return true
		}
		isMessage = isMessage || bytes.HasPrefix(name, []byte("amqp."))
	}
	return !isMessage
}

// appendEntry appends an entry as JSON. fields has names and values in turn.
func appendEntry(dst []byte, id record.EntryID, fields [][]byte) []byte {
	dst = fmt.Appendf(dst, `{"id":"%d-%d","fields":[`, uint64(id.Time), id.Seq)
	for i := 0; i+1 < len(fields); i += 2 {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendEntryMember(append(dst, `{"name`...), fields[i])
		dst = append(appendEntryMember(append(dst, `,"value`...), fields[i+1]), '}')
	}
	return append(dst, "]}"...)
}

// appendEntryMember completes a member whose name is still open. That name ends in "_base64" unless the
// content is text.
func appendEntryMember(dst, content []byte) []byte {
	if !utf8.Valid(content) {
		return append(base64.StdEncoding.AppendEncode(append(dst, `_base64":"`...), content), '"')
	}
	dst, _ = convert.AppendJSON(append(dst, `":`...), data.Datum{Value: data.StringOf(content)}) // every string has a JSON form
	return dst
}
