package parquetfile

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
)

// Codec names a compression of pages: "snappy", "gzip", "zstd" or "none".
type Codec string

// Extension returns the end of a file's name, as Java's Parquet library chooses it.
func (c Codec) Extension() string {
	return map[Codec]string{"snappy": ".snappy", "gzip": ".gz", "zstd": ".zstd"}[c] + ".parquet"
}

func (c Codec) compression() compress.Codec {
	switch c {
	case "snappy":
		return &parquet.Snappy
	case "gzip":
		return &parquet.Gzip
	case "zstd":
		return &parquet.Zstd
	}
	return &parquet.Uncompressed
}

// WriterBytes estimates the memory of Write for rows of the given size: a row group and its pages.
func WriterBytes(rows int64) int { return int(min(rows, rowGroupBytes) + min(rows, pageBufferBytes)) }

// Write reads rows that AppendRow has made, and writes them as one Parquet file.
func (t *Table) Write(dst io.Writer, rows *bufio.Reader, codec Codec) error {
	w := parquet.NewWriter(dst, t.schema, parquet.Compression(codec.compression()), parquet.DataPageVersion(1),
		parquet.DefaultEncoding(&parquet.Plain), parquet.PageBufferSize(min(pageBufferBytes/len(t.kinds), parquet.DefaultPageBufferSize)))
	var row []byte
	values := make([]parquet.Row, 1)
	for inGroup := 0; ; {
		size, err := binary.ReadUvarint(rows)
		if errors.Is(err, io.EOF) {
			return w.Close()
		} else if err != nil {
			return err
		}
		row = slices.Grow(row[:0], int(size))[:size]
		if _, err := io.ReadFull(rows, row); err != nil {
			return err
		}
		values[0] = t.parseRow(values[0][:0], row)
		if _, err := w.WriteRows(values); err != nil {
			return err
		}
		inGroup += len(row)
		if inGroup >= rowGroupBytes {
			inGroup, err = 0, w.Flush()
			if err != nil {
				return err
			}
		}
	}
}
