package sql

import (
	"encoding/binary"
	"fmt"
	"strconv"

	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// bytesFormat is the format of what PRINT can only show in hexadecimal.
const bytesFormat = "BYTES"

// Without a declaration, the end of a key is taken for a window if it is a time in the years 2000 to 2099, in ms.
const earliestWindow, latestWindow = 946_684_800_000, 4_102_444_800_000

// keyPrinter shows the keys of one topic. The bytes of a number or a window do not say what they are,
// so it goes by a stream or table over the topic, and guesses only without one.
type keyPrinter struct {
	schemas format.Schemas
	// declared has no key columns if nothing declares the key. plain reads a declared key of the format KAFKA.
	declared plan.Layout
	plain    *format.Decoder
}

func newKeyPrinter(d *definitions, topic string, schemas format.Schemas) (k keyPrinter, err error) {
	k.schemas = schemas
	for _, r := range d.relations {
		// The query that writes the topic knows its keys best.
		if r := r.declared; r != nil && r.Topic == topic && (r.Derived || len(k.declared.KeyColumns) == 0) {
			k.declared = r.Layout()
		}
	}
	if len(k.declared.KeyColumns) == 1 && k.declared.KeyFormat.Name == format.Kafka {
		k.plain, err = format.NewDecoder(k.declared.KeyFormat, k.declared.KeyColumns, nil, nil)
	}
	return k, err
}

// printable returns a key as text, and the name of its format.
func (k *keyPrinter) printable(idHeader, data []byte) (text, formatName string) {
	if data == nil {
		return printable(k.schemas, idHeader, data)
	}
	windows, declared := []format.Window{format.Session, format.Tumbling}, len(k.declared.KeyColumns) > 0
	if declared {
		windows = []format.Window{k.declared.KeyFormat.Window}
	}
	for _, window := range windows {
		key, start, end, err := (&format.Spec{Window: window}).CutWindow(data)
		if window == "" || err != nil || !declared && (len(key) == 0 || start < earliestWindow || end < start || end >= latestWindow) {
			continue
		}
		text, formatName = k.withoutWindow(idHeader, key)
		switch {
		case window == format.Session:
			return fmt.Sprintf("[%s@%d/%d]", text, start, end), "SESSION(" + formatName + ")"
		case declared:
			formatName = fmt.Sprintf("%s(%s)", window, formatName)
		default:
			formatName = fmt.Sprintf("HOPPING(%s) or TUMBLING(%[1]s)", formatName)
		}
		return fmt.Sprintf("[%s@%d/-]", text, start), formatName
	}
	return k.withoutWindow(idHeader, data)
}

func (k *keyPrinter) withoutWindow(idHeader, key []byte) (text, formatName string) {
	text, formatName = printable(k.schemas, idHeader, key)
	if k.plain != nil {
		t := k.declared.KeyColumns[0].Type
		switch values, _, err := k.plain.DecodeValues(key, nil, nil); {
		case t.Kind == types.Bytes:
			return text, formatName
		case err != nil || t.Kind == types.String:
		case t.Kind == types.Double:
			return string(types.AppendDouble(nil, values[0].Double())), "KAFKA_DOUBLE"
		default: // an integer, even if its bytes look like text
			formatName = bytesFormat
		}
	}
	switch {
	case formatName == bytesFormat && len(key) == 4:
		return strconv.Itoa(int(int32(binary.BigEndian.Uint32(key)))), "KAFKA_INT"
	case formatName == bytesFormat && len(key) == 8:
		return strconv.FormatInt(int64(binary.BigEndian.Uint64(key)), 10), "KAFKA_BIGINT"
	}
	return text, formatName
}
