package format

import (
	"encoding/json"
	"errors"
	"testing"
	"unicode/utf8"

	"github.com/twmb/avro"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
	"pgregory.net/rapid"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

func FuzzJSONAgainstStandardLibrary(f *testing.F) {
	for _, seed := range []string{
		fullRow, `"\ud83d\ude00\ud83dx\/ 0123456789"`, `-0.1e+2`, `01`, `1.`, `-`, `[1,]`, `{"a" 1}`, "\"a\tb\"", `nul`, ``, `[[],{}] `, "1\x00",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		readWithOwnSample(t, data)
		v, err := ParseJSON(new(types.Arena), types.StringType, data)
		if errors.Is(err, errTooDeep) {
			return
		}
		if (err == nil) != json.Valid(data) {
			t.Fatalf("%q: %v", data, err)
		}
		var want, again string
		if json.Unmarshal(data, &want) != nil || !utf8.Valid(data) {
			return
		}
		if err := json.Unmarshal(AppendJSON(nil, types.StringType, v), &again); err != nil || string(v.Bytes) != want || again != want {
			t.Fatalf("%q is read as %q, and written as %q: %v", data, v.Bytes, again, err)
		}
	})
}

// readWithOwnSample checks that columns which claim to hold a sample do so.
func readWithOwnSample(t *testing.T, data []byte) {
	var sample JSONSample
	sample.Add(data)
	in := sample.Infer()
	d, err := NewLenientDecoder(Spec{Name: JSON}, in.Columns, nil, true, nil)
	if err != nil {
		t.Fatal(err)
	}
	vectors := make([]*types.Vector, len(in.Columns))
	for i, c := range in.Columns {
		vectors[i] = new(types.Vector)
		vectors[i].Reset(c.Type, 1)
	}
	if err := d.Decode(data, nil, vectors, 0, new(types.Arena)); err != nil && !in.Lossy && !errors.Is(err, errRepeated) && utf8.Valid(data) {
		t.Fatalf("%q as %v: %v", data, in.Columns, err)
	}
}

// FuzzDecoders checks that no decoder panics, and that a row that was read can be written and
// read again.
func FuzzDecoders(f *testing.F) {
	var encoders []*Encoder
	var decoders []*Decoder
	add := func(s Spec, columns []types.Field) {
		e, d, _ := codecs(s, columns)
		data := encode(f, e, rowOf(columns, fullRow))
		for size := len(data); size >= 0; size -= 7 {
			f.Add(uint8(len(decoders)), data[:size])
		}
		encoders, decoders = append(encoders, e), append(decoders, d)
	}
	for _, s := range nestedSpecs {
		add(s, allColumns)
	}
	add(Spec{Name: Delimited}, scalarColumns)
	add(Spec{Name: Kafka}, scalarColumns[1:2])
	f.Fuzz(func(t *testing.T, which uint8, data []byte) {
		i := int(which) % len(decoders)
		if row, null, err := decoders[i].DecodeValues(data, nil, new(types.Arena)); err == nil && !null {
			if _, _, err := decoders[i].DecodeValues(encode(t, encoders[i], row), nil, new(types.Arena)); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// Each row is written by an encoder, read and written again by another library, and read by a decoder.
func TestRowsSurviveOtherLibraries(t *testing.T) {
	columns := columnsOf(types.BigIntType, types.DoubleType, types.StringType, types.ArrayOf(types.IntType))
	avroSchema := must(avro.Parse(Spec{Name: Avro}.Schema(columns).Text))
	message := must(Spec{Name: ProtobufNoSR}.defaultMessage(columns))
	type row struct {
		A int64
		B float64
		C string
		D []int32
	}
	for name, rewrite := range map[Name]func([]byte) ([]byte, error){
		JSON: func(data []byte) ([]byte, error) {
			var r row
			err := json.Unmarshal(data, &r)
			return must(json.MarshalIndent(r, "", " ")), err
		},
		Avro: func(data []byte) ([]byte, error) {
			var r any
			must(avroSchema.Decode(data[5:], &r))
			return avroSchema.AppendEncode(data[:5:5], r)
		},
		ProtobufNoSR: func(data []byte) ([]byte, error) {
			m := dynamicpb.NewMessage(message)
			err := proto.Unmarshal(data, m)
			return must(proto.MarshalOptions{}.MarshalAppend([]byte{}, m)), err
		},
	} {
		e, d, _ := codecs(Spec{Name: name}, columns)
		rapid.Check(t, func(r *rapid.T) {
			want := rowOf(columns, string(must(json.Marshal(row{
				rapid.Int64().Draw(r, "A"), rapid.Float64().Draw(r, "B"), rapid.String().Draw(r, "C"), rapid.SliceOf(rapid.Int32()).Draw(r, "D"),
			}))))
			data := must(rewrite(append([]byte{}, encode(t, e, want)...)))
			if got, _, err := d.DecodeValues(data, nil, new(types.Arena)); err != nil || !sameRow(got, want) {
				r.Fatalf("%s: got %s", name, show(d, columns, data))
			}
		})
	}
}
