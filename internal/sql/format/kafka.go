package format

import (
	"encoding/binary"
	"fmt"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// kafkaSize returns the length of a number in the format KAFKA, or 0 for STRING and BYTES.
func kafkaSize(t *types.Type) int {
	switch t.Kind {
	case types.String, types.Bytes:
		return 0
	case types.Int, types.Date, types.Time:
		return 4
	default:
		return 8
	}
}

func kafkaReader(t *types.Type, wanted bool) readFunc {
	size := kafkaSize(t)
	return func(data []byte, row []types.Value, a *reading) (_ bool, err error) {
		switch {
		case size != 0 && len(data) != size:
			err = fmt.Errorf("in the format KAFKA the type %s has %d bytes, not %d", t, size, len(data))
		case !wanted:
		case size == 4:
			row[0], err = integerValue(t.Kind, int64(int32(binary.BigEndian.Uint32(data))))
		case size == 8:
			row[0] = types.Value{Int: int64(binary.BigEndian.Uint64(data))}
		case t.Kind == types.String:
			row[0] = stringValue(data, a)
		default:
			row[0] = types.Value{Bytes: data}
		}
		return false, err
	}
}

func kafkaWriter(t *types.Type) rowWriter {
	size := kafkaSize(t)
	return func(dst []byte, row []types.Value) ([]byte, error) {
		switch size {
		case 4:
			return binary.BigEndian.AppendUint32(dst, uint32(row[0].Int)), nil
		case 8:
			return binary.BigEndian.AppendUint64(dst, uint64(row[0].Int)), nil
		default:
			return append(dst, row[0].Bytes...), nil
		}
	}
}
