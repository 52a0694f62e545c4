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

// format says how a file holds its records. It is JSON lines unless it has a Separator, a Codec or an AvroCodec.
type format struct {
	Extension string `json:"extension"`
	// Separator follows each value in a file of bytes.
	Separator string `json:"separator,omitempty"`
	// Codec is the compression of a Parquet file.
	Codec parquetfile.Codec `json:"codec,omitempty"`
	Gzip  bool              `json:"gzip,omitempty"`
	// Logical is parquet.logical.types.
	Logical bool `json:"logical,omitempty"`
	// AvroCodec is the compression of an Avro file, or "null".
	AvroCodec string `json:"avro_codec,omitempty"`
}

func formatOf(c *plugin.Config) (f format, err error) {
	logical := c.Bool(logicalTypesName) // read for every format, so that the console's suggestion causes no warning
	switch c.String("format.class") {
	case formatAvro:
		return format{Extension: ".avro", AvroCodec: c.String("avro.codec")}, nil
	case formatParquet:
		f.Logical = logical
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
	f.Gzip = c.String("s3.compression.type") == "gzip"
	if f.Gzip {
		f.Extension += ".gz"
	}
	return f, nil
}

// table is a Parquet table with the description of its columns. For Avro it has only columns, which is the schema.
type table struct {
	*parquetfile.Table
	columns string
}

// tables caches tables. A resumed batch may have another format than the later ones.
type tables map[tableKey]table

type tableKey struct {
	schema        *data.Schema
	avro, logical bool
}

func (cache tables) of(schema *data.Schema, f *format) (t table, err error) {
	key := tableKey{schema, f.AvroCodec != "", f.Logical}
	if known, ok := cache[key]; ok {
		return known, nil
	}
	if key.avro {
		t.columns, err = convert.AvroSchema(schema)
	} else {
		t.Table, err = parquetfile.NewTable(schema, f.Logical)
		if err == nil {
			t.columns = t.Columns()
		}
	}
	if err != nil {
		return table{}, err
	}
	if len(cache) == maxTables {
		clear(cache)
	}
	cache[key] = t
	return t, nil
}

// appendValue appends a value as a spool holds it. The table is zero except for Parquet and Avro.
func (f *format) appendValue(dst []byte, value data.Datum, cache tables) (_ []byte, t table, err error) {
	switch kind := value.Value.Kind(); {
	case f.Codec != "":
		t, err = cache.of(value.Schema, f)
		if err == nil {
			dst, err = t.AppendRow(dst, value.Value)
		}
	case f.AvroCodec != "":
		t, err = cache.of(value.Schema, f)
		if err == nil {
			dst, err = appendAvroRow(dst, value)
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
func (f *format) encodes() bool { return f.Codec != "" || f.AvroCodec != "" || f.Gzip }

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
	if f.AvroCodec != "" {
		return writeAvro(dst, bufio.NewReader(spooled), t.columns, f.AvroCodec)
	}
	compressed := gzip.NewWriter(dst)
	_, err := io.Copy(compressed, spooled)
	return errors.Join(err, compressed.Close())
}
