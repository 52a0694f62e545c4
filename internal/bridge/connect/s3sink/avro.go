package s3sink

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/flate"
	"github.com/klauspost/compress/snappy"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
)

// appendAvroRow appends a value as a spool holds it: its length in 4 bytes, and its Avro encoding.
func appendAvroRow(dst []byte, value data.Datum) ([]byte, error) {
	row, err := convert.AppendAvro(append(dst, 0, 0, 0, 0), value)
	if err != nil {
		return dst, err
	}
	binary.BigEndian.PutUint32(row[len(dst):], uint32(len(row)-len(dst)-4))
	return row, nil
}

// writeAvro writes the rows of appendAvroRow as an object container file of the Avro specification.
func writeAvro(dst io.Writer, rows *bufio.Reader, schema, codec string) error {
	sum := sha256.Sum256([]byte(schema)) // not random, so that a repeated upload has the same bytes
	marker, out := sum[:16], binary.AppendVarint([]byte("Obj\x01"), 2)
	for _, text := range []string{"avro.schema", schema, "avro.codec", codec} {
		out = append(binary.AppendVarint(out, int64(len(text))), text...)
	}
	out = append(append(out, 0), marker...)
	compress := avroCompressor(codec)
	var block bytes.Buffer
	for {
		if _, err := dst.Write(out); err != nil {
			return err
		}
		count, err := readAvroBlock(&block, rows)
		if err != nil || count == 0 {
			return err
		}
		content := compress(block.Bytes())
		out = binary.AppendVarint(binary.AppendVarint(out[:0], count), int64(len(content)))
		out = append(append(out, content...), marker...)
	}
}

// readAvroBlock fills a block with the next rows, and returns their number.
func readAvroBlock(block *bytes.Buffer, rows *bufio.Reader) (count int64, _ error) {
	var size [4]byte
	for block.Reset(); block.Len() < avroBlockBytes; count++ {
		if _, err := io.ReadFull(rows, size[:]); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return 0, err
		}
		if _, err := io.CopyN(block, rows, int64(binary.BigEndian.Uint32(size[:]))); err != nil {
			return 0, err
		}
	}
	return count, nil
}

// avroCompressor returns a function whose result is valid until its next call.
func avroCompressor(codec string) func(block []byte) []byte {
	switch codec {
	case "snappy":
		return func(block []byte) []byte {
			return binary.BigEndian.AppendUint32(snappy.Encode(nil, block), crc32.ChecksumIEEE(block))
		}
	case "deflate":
		var compressed bytes.Buffer
		w, _ := flate.NewWriter(nil, flate.DefaultCompression) // the level is valid
		return func(block []byte) []byte {
			compressed.Reset()
			w.Reset(&compressed)
			_, _ = w.Write(block) // writing to memory does not fail
			_ = w.Close()
			return compressed.Bytes()
		}
	}
	return func(block []byte) []byte { return block }
}
