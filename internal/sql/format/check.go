package format

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Check returns an error, which says what to change, unless the format has the options that are
// set in s and can hold the columns. Without columns it checks only the options.
func (s Spec) Check(columns []types.Field) error {
	if err := s.checkOptions(); err != nil {
		return err
	}
	switch {
	case s.Name == None && len(columns) > 0:
		return fmt.Errorf("the format NONE cannot hold the column %s: choose another %s_FORMAT", types.QuoteName(columns[0].Name), s.side())
	case s.Name == Kafka && len(columns) > 1:
		return fmt.Errorf("the format KAFKA holds one column, not %d: choose another %s_FORMAT, such as JSON", len(columns), s.side())
	case s.Unwrapped && len(columns) != 1:
		return fmt.Errorf("only a single column can be unwrapped, but there are %d", len(columns))
	}
	for _, c := range columns {
		err := s.checkType(c.Type)
		if err == nil && !s.Unwrapped {
			err = s.checkName(c.Name)
		}
		if err != nil {
			return inColumn(c.Name, err)
		}
	}
	return nil
}

func inColumn(name string, err error) error {
	return fmt.Errorf("column %s: %w", types.QuoteName(name), err)
}

// side returns the prefix of the properties that s comes from.
func (s Spec) side() string {
	if s.Key {
		return "KEY"
	}
	return "VALUE"
}

func (s Spec) checkOptions() error {
	refuse := func(property, formats string) error {
		return fmt.Errorf("%s_%s is for %s, not for %s: remove the property", s.side(), property, formats, s.Name)
	}
	switch {
	case s.Delimiter != "" && s.Name != Delimited:
		return refuse("DELIMITER", "DELIMITED")
	case s.SchemaID != 0 && !s.Name.UsesRegistry():
		return refuse("SCHEMA_ID", "AVRO, PROTOBUF and JSON_SR")
	case s.FullName != "" && !s.Name.UsesRegistry() && s.Name != ProtobufNoSR:
		return refuse("SCHEMA_FULL_NAME", "AVRO, PROTOBUF and JSON_SR")
	case s.Nullable != "" && !s.Name.isProtobuf():
		return refuse("PROTOBUF_NULLABLE_REPRESENTATION", "PROTOBUF and PROTOBUF_NOSR")
	case s.Nullable != "" && s.Nullable != Optional && s.Nullable != Wrapper:
		return fmt.Errorf("%s_PROTOBUF_NULLABLE_REPRESENTATION is OPTIONAL or WRAPPER, not %.40q", s.side(), s.Nullable)
	}
	if s.FullName != "" {
		for part := range strings.SplitSeq(s.FullName, ".") {
			if err := s.checkName(part); err != nil {
				return fmt.Errorf("%s_SCHEMA_FULL_NAME: %w", s.side(), err)
			}
		}
	}
	return nil
}

func (s Spec) checkType(t *types.Type) error {
	kafkaKinds := []types.Kind{types.Int, types.BigInt, types.Double, types.String, types.Bytes, types.Timestamp, types.Time, types.Date}
	switch {
	case t.Kind == types.Null:
		return errors.New("NULL has no type: write CAST(NULL AS type)")
	case t.Kind == types.Map && s.Key:
		return errors.New("a key cannot contain a MAP, because equal maps can be written in different orders: use a STRUCT")
	case s.Name == Kafka && !slices.Contains(kafkaKinds, t.Kind), s.Name == Delimited && t.Nested():
		return fmt.Errorf("the format %s cannot hold the type %s: choose another %s_FORMAT, such as JSON", s.Name, t.Kind, s.side())
	case t.Kind == types.Map && t.Key.Kind != types.String:
		return fmt.Errorf("in the format %s the keys of a MAP are STRING, not %s: cast them", s.Name, t.Key.Kind)
	case t.Kind == types.Array && t.Elem.Elem != nil && s.Name.isProtobuf():
		return fmt.Errorf("the format %s cannot hold an ARRAY of %s: put each element into a STRUCT", s.Name, t.Elem.Kind)
	case t.Elem != nil:
		return s.checkType(t.Elem)
	}
	for _, f := range t.Fields {
		if err := s.checkName(f.Name); err != nil {
			return err
		}
		if err := s.checkType(f.Type); err != nil {
			return err
		}
	}
	return nil
}

// checkName refuses a name that the format's schema language does not allow.
func (s Spec) checkName(name string) error {
	if s.Name != Avro && !s.Name.isProtobuf() {
		return nil
	}
	valid := name != ""
	for i, r := range name {
		valid = valid && (r == '_' || unicode.IsLetter(r) || i > 0 && unicode.IsDigit(r)) && (s.Name == Avro || r <= unicode.MaxASCII)
	}
	if !valid {
		return fmt.Errorf("%s does not allow the name %s: use letters, digits and underscores, and no digit first", s.Name, types.QuoteName(name))
	}
	return nil
}
