package plan

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// The names that a WITH clause may have, separated by spaces.
const (
	relationProperties = "KAFKA_TOPIC PARTITIONS REPLICAS RETENTION_MS FORMAT KEY_FORMAT VALUE_FORMAT KEY_DELIMITER " +
		"VALUE_DELIMITER KEY_SCHEMA_ID VALUE_SCHEMA_ID KEY_SCHEMA_FULL_NAME VALUE_SCHEMA_FULL_NAME " +
		"VALUE_AVRO_SCHEMA_FULL_NAME KEY_PROTOBUF_NULLABLE_REPRESENTATION VALUE_PROTOBUF_NULLABLE_REPRESENTATION " +
		"WRAP_SINGLE_VALUE TIMESTAMP TIMESTAMP_FORMAT SEMANTICS "
	windowProperties  = "WINDOW_TYPE WINDOW_SIZE "
	queryProperties   = "DEAD_LETTER_TOPIC ON_ERROR IDLE_TIMEOUT "
	rebuildProperties = "REBUILD ACCEPT_LOSS "
)

// with is a WITH clause. What it leaves out is zero.
type with struct {
	// Pos is that of the first property, or of the statement.
	syntax.Pos
	given map[string]syntax.Pos

	topic                string
	partitions, replicas int
	retention            int64
	key, value           format.Spec
	wrap                 *bool
	wrapKey              bool
	timestamp, pattern   string
	deadLetterTopic      string
	failOnError          bool
	idleTimeout          int64
	queryID              string
	rebuild, acceptLoss  bool
}

func parseWith(at syntax.Node, list []syntax.Property, allowed string) (*with, error) {
	w := &with{Pos: at.Position(), given: map[string]syntax.Pos{}, key: format.Spec{Key: true}}
	names := strings.Fields(allowed)
	for i, property := range list {
		if i == 0 {
			w.Pos = property.Pos
		}
		if !slices.Contains(names, property.Name) {
			hint := syntax.DidYouMean(property.Name, names)
			if hint == "" {
				hint = "; it takes " + strings.Join(names, ", ")
			}
			return nil, syntax.Errorf(property, "this statement has no property %s%s", property.Name, hint)
		}
		w.given[property.Name] = property.Pos
		if property.Value.Kind == types.Null || property.Value.Text == "" {
			return nil, syntax.Errorf(property, "%s needs a value: give it one, or remove it", property.Name)
		}
		if err := w.set(property.Name, property.Value.Text); err != nil {
			return nil, syntax.Errorf(property, "%s is invalid: %v", property.Name, err)
		}
	}
	for _, pair := range [][2]string{
		{"FORMAT", "KEY_FORMAT"}, {"FORMAT", "VALUE_FORMAT"}, {"VALUE_SCHEMA_FULL_NAME", "VALUE_AVRO_SCHEMA_FULL_NAME"},
	} {
		if w.has(pair[0]) && w.has(pair[1]) {
			return nil, syntax.Errorf(w.at(pair[1]), "%s already sets %s: remove one of them", pair[0], pair[1])
		}
	}
	switch windowed := w.key.Window == format.Tumbling || w.key.Window == format.Hopping; {
	case windowed && w.key.WindowSize == 0:
		return nil, syntax.Errorf(w.at("WINDOW_TYPE"), "a %s window needs its size: add WINDOW_SIZE='10 SECONDS' or the like", w.key.Window)
	case !windowed && w.key.WindowSize != 0:
		return nil, syntax.Errorf(w.at("WINDOW_SIZE"), "WINDOW_SIZE is only for the WINDOW_TYPE TUMBLING or HOPPING: remove it")
	case w.pattern != "" && w.timestamp == "":
		return nil, syntax.Errorf(w.at("TIMESTAMP_FORMAT"), "TIMESTAMP_FORMAT needs a column to read: add TIMESTAMP='column'")
	}
	return w, nil
}

func (w *with) has(name string) bool {
	_, found := w.given[name]
	return found
}

// at returns the position of a property, or else of the clause.
func (w *with) at(name string) syntax.Pos {
	if pos, found := w.given[name]; found {
		return pos
	}
	return w.Pos
}

func (w *with) set(name, text string) (err error) {
	switch name {
	case "KAFKA_TOPIC":
		w.topic = text
	case "PARTITIONS":
		w.partitions, err = parsePositive(text)
	case "REPLICAS":
		w.replicas, err = parsePositive(text)
	case "RETENTION_MS":
		w.retention, err = strconv.ParseInt(text, 10, 64)
		if err != nil || w.retention < -1 {
			err = errors.New("write a number of milliseconds, or -1 for no limit")
		}
	case "FORMAT":
		w.key.Name, err = format.ParseName(text)
		w.value.Name = w.key.Name
	case "WRAP_SINGLE_VALUE":
		w.wrap = new(bool)
		*w.wrap, err = parseBool(text)
	case "WRAP_SINGLE_KEY":
		w.wrapKey, err = parseBool(text)
	case "SEMANTICS":
		_, err = parseSemantics(text)
	case "TIMESTAMP":
		w.timestamp = text
	case "TIMESTAMP_FORMAT":
		w.pattern = text
		_, err = function.Resolve("STRINGTOTIMESTAMP", []function.Arg{
			{Type: types.StringType}, {Type: types.StringType, Const: &types.Value{Bytes: []byte(text)}},
		})
	case "WINDOW_TYPE":
		w.key.Window = format.Window(strings.ToUpper(text))
		if !slices.Contains([]format.Window{format.Tumbling, format.Hopping, format.Session}, w.key.Window) {
			err = errors.New("write 'TUMBLING', 'HOPPING' or 'SESSION'")
		}
	case "WINDOW_SIZE":
		w.key.WindowSize, err = parseDuration(text)
	case "IDLE_TIMEOUT":
		w.idleTimeout, err = parseDuration(text)
	case "DEAD_LETTER_TOPIC":
		w.deadLetterTopic = text
	case "REBUILD":
		w.rebuild, err = parseBool(text)
	case "ACCEPT_LOSS":
		w.acceptLoss, err = parseBool(text)
	case "ON_ERROR":
		w.failOnError = strings.EqualFold(text, "fail")
		if !w.failOnError && !strings.EqualFold(text, "skip") {
			err = errors.New("write 'skip' or 'fail'")
		}
	case "QUERY_ID":
		w.queryID = strings.ToUpper(text)
		if len(text) > 249 || strings.Trim(w.queryID, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_") != "" || w.queryID == "ALL" {
			err = errors.New("write up to 249 letters, digits and underscores, other than ALL")
		}
	default:
		if option, isKey := strings.CutPrefix(name, "KEY_"); isKey {
			return setOption(&w.key, option, text)
		}
		return setOption(&w.value, strings.TrimPrefix(name, "VALUE_"), text)
	}
	return err
}

// setOption sets a property that exists for keys and for values, named without its prefix.
func setOption(s *format.Spec, option, text string) (err error) {
	switch option {
	case "FORMAT":
		s.Name, err = format.ParseName(text)
	case "DELIMITER":
		s.Delimiter, err = format.ParseDelimiter(text)
	case "SCHEMA_ID":
		var id int
		id, err = parsePositive(text)
		s.SchemaID = int32(id)
	case "PROTOBUF_NULLABLE_REPRESENTATION":
		s.Nullable = format.Nullable(strings.ToUpper(text))
	default:
		s.FullName = strings.TrimSpace(text)
		if s.FullName == "" {
			err = errors.New("write a name such as 'com.example.Order'")
		}
	}
	return err
}

func parsePositive(text string) (int, error) {
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 1 {
		return 0, errors.New("write a whole number from 1 up")
	}
	return int(n), nil
}

// parseDuration reads a text such as '10 SECONDS' as milliseconds.
func parseDuration(text string) (int64, error) {
	if d, err := syntax.ParseDuration(text); err == nil && d > 0 {
		return d.Milliseconds(), nil
	}
	return 0, errors.New("write a positive number and a unit from MILLISECONDS to DAYS, such as '10 SECONDS'")
}

// timestampOf returns the TIMESTAMP property for a relation's columns, or nil.
func (w *with) timestampOf(r *Relation) (*Timestamp, error) {
	if w.timestamp == "" {
		return nil, nil
	}
	name := strings.ToUpper(w.timestamp)
	if quote := name[0]; len(name) > 2 && (quote == '`' || quote == '"') && name[len(name)-1] == quote {
		name = w.timestamp[1 : len(w.timestamp)-1]
	}
	at, i := w.at("TIMESTAMP"), r.column(name)
	if i < 0 {
		return nil, syntax.Errorf(at, "TIMESTAMP names %s, which is not a column of %s%s",
			syntax.FormatName(name), syntax.FormatName(r.Name), syntax.DidYouMean(name, r.columnNames()))
	}
	switch kind := r.Columns[i].Type.Kind; {
	case kind == types.String && w.pattern == "":
		return nil, syntax.Errorf(at, "the timestamp column %s is a STRING: add TIMESTAMP_FORMAT with its pattern", syntax.FormatName(name))
	case kind != types.String && kind != types.BigInt && kind != types.Timestamp:
		return nil, syntax.Errorf(at, "the timestamp column %s is %s, but must be BIGINT, TIMESTAMP or STRING", syntax.FormatName(name), kind)
	case kind != types.String && w.pattern != "":
		return nil, syntax.Errorf(w.at("TIMESTAMP_FORMAT"), "TIMESTAMP_FORMAT is for a STRING, but %s is %s: remove it",
			syntax.FormatName(name), kind)
	}
	return &Timestamp{Column: i, Format: w.pattern}, nil
}
