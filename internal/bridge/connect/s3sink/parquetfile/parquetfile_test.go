package parquetfile

import (
	"bufio"
	"bytes"
	"encoding/json"
	"math/big"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
)

func structOf(fields ...data.Field) *data.Schema {
	return &data.Schema{Type: data.TypeStruct, Fields: fields}
}

func named(name string, s *data.Schema) data.Field { return data.Field{Name: name, Schema: s} }

func write(t *testing.T, schema *data.Schema, values ...data.Value) *bytes.Reader {
	t.Helper()
	table, err := NewTable(schema, false)
	if err != nil {
		t.Fatal(err)
	}
	var rows []byte
	for _, v := range values {
		if rows, err = table.AppendRow(rows, v); err != nil {
			t.Fatal(err)
		}
	}
	var file bytes.Buffer
	if err := table.Write(&file, bufio.NewReader(bytes.NewReader(rows)), "snappy"); err != nil {
		t.Fatal(err)
	}
	return bytes.NewReader(file.Bytes())
}

// TestNesting lets the library assemble the values from their levels.
func TestNesting(t *testing.T) {
	type item struct {
		Z    *string `parquet:"z,optional"`
		Tags []int32 `parquet:"tags,list"`
	}
	type row struct {
		Items []item           `parquet:"items,list"`
		By    map[string]int64 `parquet:"by"`
		A     bool             `parquet:"a"`
	}
	text, number := &data.Schema{Type: data.TypeString, Optional: true}, &data.Schema{Type: data.TypeInt32}
	schema := structOf(
		named("items", &data.Schema{
			Type:    data.TypeArray,
			Element: structOf(named("z", text), named("tags", &data.Schema{Type: data.TypeArray, Element: number})),
		}),
		named("by", &data.Schema{Type: data.TypeMap, Key: text, Element: &data.Schema{Type: data.TypeInt64}}),
		named("a", &data.Schema{Type: data.TypeBoolean, Default: data.Bool(true)}),
	)
	list := func(v ...data.Value) []data.Value { return v }
	items := data.Array(list(
		data.Struct(list(data.String(""), data.Array(list(data.Int(1), data.Int(-2))))),
		data.Struct(list(data.Value{}, data.Array(nil))),
		data.Struct(list(data.String("é"), data.Array(list(data.Int(3))))),
	))
	file := write(t, schema,
		data.Struct(list(items, data.Map(list(data.String("k"), data.Int(1), data.String("l"), data.Int(2))), data.Bool(false))),
		data.Struct(list(data.Array(nil), data.Map(nil), data.Value{})))
	rows, err := parquet.Read[row](file, file.Size())
	got, _ := json.Marshal(rows)
	const want = `[{"Items":[{"Z":"","Tags":[1,-2]},{"Z":null,"Tags":[]},{"Z":"é","Tags":[3]}],"By":{"k":1,"l":2},"A":false},{"Items":[],"By":{},"A":true}]`
	if err != nil || string(got) != want {
		t.Fatalf("read %s: %v", got, err)
	}
}

func TestColumns(t *testing.T) {
	decimal := func(parameters ...data.Parameter) *data.Schema {
		return &data.Schema{Type: data.TypeBytes, Name: data.DecimalName, Parameters: parameters}
	}
	for want, schema := range map[string]*data.Schema{
		"optional binary value (JSON)":          nil,
		"required int32 value (INT(16,true))":   {Type: data.TypeInt16},
		"required int32 value (DATE)":           {Type: data.TypeInt32, Name: data.DateName},
		"required binary value (DECIMAL(38,2))": decimal(data.Parameter{Name: data.ScaleParameter, Value: "2"}),
		"required binary value (STRING)":        decimal(data.Parameter{Name: data.PrecisionParameter, Value: "50"}),
	} {
		if table, err := NewTable(schema, false); err != nil || !strings.Contains(table.Columns(), want) {
			t.Errorf("%v, %v; want %s", table.Columns(), err, want)
		}
	}
}

func TestValuesThatDoNotFit(t *testing.T) {
	tooLong := data.AppendUnscaled(nil, new(big.Int).Exp(big.NewInt(10), big.NewInt(usualPrecision), nil))
	for _, c := range []data.Datum{
		{Schema: &data.Schema{Type: data.TypeInt8}, Value: data.Int(128)},
		{Schema: &data.Schema{Type: data.TypeInt8}},
		{Schema: &data.Schema{Type: data.TypeInt8}, Value: data.String("1")},
		{Schema: &data.Schema{Type: data.TypeString}, Value: data.String("\xff")},
		{Schema: &data.Schema{Type: data.TypeBytes, Name: data.DecimalName}, Value: data.Bytes(tooLong)},
	} {
		table, err := NewTable(structOf(named("f", c.Schema)), false)
		if err != nil {
			t.Fatal(err)
		}
		if row, err := table.AppendRow(nil, data.Struct([]data.Value{c.Value})); len(row) > 0 ||
			err == nil || !strings.Contains(err.Error(), `"f"`) {
			t.Errorf("%s: %v", c.Schema.Type, err)
		}
	}
	for _, schema := range []*data.Schema{structOf(), structOf(named("f", structOf())), structOf(named("f", nil), named("f", nil))} {
		if _, err := NewTable(schema, false); err == nil {
			t.Errorf("accepted %+v", schema)
		}
	}
}
