package s3sink

import (
	"bufio"
	"errors"
	"io"
	"strconv"
	"strings"

	"github.com/klauspost/compress/gzip"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/s3sink/parquetfile"
)

// format says how a file holds its records. It is JSON lines unless it has a Separator or a Codec.
type format struct {
	Extension string `json:"extension"`
	// Separator follows each value in a file of bytes.
	Separator string `json:"separator,omitempty"`
	// Codec is the compression of a Parquet file.
	Codec parquetfile.Codec `json:"codec,omitempty"`
	Gzip  bool              `json:"gzip,omitempty"`
}

func formatOf(c *plugin.Config) (f format, err error) {
	switch c.String("format.class") {
	case formatParquet:
		f.Codec = parquetfile.Codec(c.String("parquet.codec"))
		f.Extension = f.Codec.Extension()
		return f, nil
	case formatBytes:
		f.Extension = c.String("format.bytearray.extension")
		if f.Separator, err = strconv.Unquote(`"` + c.String("format.bytearray.separator") + `"`); err != nil {
			return f, plugin.Invalid("format.bytearray.separator", `has an invalid escape, or a quote without \ before it`)
		}
		if strings.Contains(f.Extension, "/") {
			return f, plugin.Invalid("format.bytearray.extension", "must not contain a slash")
		}
	default:
		f.Extension = ".json"
	}
	if f.Gzip = c.String("s3.compression.type") == "gzip"; f.Gzip {
		f.Extension += ".gz"
	}
	return f, nil
}

// table is a Parquet table with the description of its columns.
type table struct {
	*parquetfile.Table
	columns string
}

// tables caches tables by the address of their schema.
type tables map[*data.Schema]table

func (cache tables) of(schema *data.Schema) (table, error) {
	if t, ok := cache[schema]; ok {
		return t, nil
	}
	t, err := parquetfile.NewTable(schema)
	if err != nil {
		return table{}, err
	}
	if len(cache) == maxTables {
		clear(cache)
	}
	cache[schema] = table{t, t.Columns()}
	return cache[schema], nil
}

// appendValue appends a value as a spool holds it. The table is zero except for Parquet.
func (f *format) appendValue(dst []byte, value data.Datum, cache tables) (_ []byte, t table, err error) {
	switch kind := value.Value.Kind(); {
	case f.Codec != "":
		if t, err = cache.of(value.Schema); err == nil {
			dst, err = t.AppendRow(dst, value.Value)
		}
	case f.Separator == "":
		dst, err = convert.AppendJSON(dst, value)
		dst = append(dst, '\n')
	case kind == data.KindBytes || kind == data.KindString:
		dst = append(append(dst, value.Value.Bytes()...), f.Separator...)
	default:
		err = errors.New("ByteArrayFormat needs bytes: set value.converter to org.apache.kafka.connect.converters.ByteArrayConverter")
	}
	return dst, t, err
}

// encodes reports whether a file differs from its spool.
func (f *format) encodes() bool { return f.Codec != "" || f.Gzip }

// encoderBytes estimates the memory of encode and of its result, for a spool of the given size.
func (f *format) encoderBytes(spooled int64) int {
	bytes := compressorBytes + int(min(spooled, maxBufferedBytes))
	if f.Codec != "" {
		bytes += parquetfile.WriterBytes(spooled)
	}
	return bytes
}

// encode writes the file for the content of a spool.
func (f *format) encode(dst io.Writer, spooled io.Reader, t table) error {
	if f.Codec != "" {
		return t.Write(dst, bufio.NewReaderSize(spooled, 64<<10), f.Codec)
	}
	compressed := gzip.NewWriter(dst)
	_, err := io.Copy(compressed, spooled)
	return errors.Join(err, compressed.Close())
}
