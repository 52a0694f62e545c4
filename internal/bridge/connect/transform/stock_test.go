package transform

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

// applied returns the JSON, with its schema if the input has one, that a transform makes of a value.
func applied(t *testing.T, class, settings, input string) string {
	t.Helper()
	json, withSchema := convert.Classes()[0], "false"
	if strings.HasPrefix(input, `{"schema"`) {
		withSchema = "true"
	}
	config, _ := plugin.Parse(json.Settings, map[string]string{"schemas.enable": withSchema})
	converter, arena := json.New(config, convert.Side{}), new(data.Arena)
	value, err := converter.Decode("t", []byte(input), plugin.SinkRecord{}.Raw.Headers, arena)
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]string{}
	for pair := range strings.SplitSeq(settings, ";") {
		name, value, _ := strings.Cut(pair, "=")
		values[name] = value
	}
	r := plugin.Record{Topic: "t", Timestamp: 1709210096789, Value: value}
	for _, c := range Classes() {
		if !strings.HasSuffix(c.Names[0], "."+class) {
			continue
		}
		config, _ := plugin.Parse(c.Settings, values)
		transform, err := c.New(config)
		if err == nil {
			_, err = transform.Apply(&r, arena)
		}
		if err != nil {
			return "error: " + err.Error()
		}
	}
	text, err := converter.Encode(t.Context(), []byte(r.Topic+" "), "t", r.Value)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestStockTransforms(t *testing.T) {
	row := func(field, value string) string {
		return `{"schema":{"type":"struct","fields":[{"field":"a",` + field + `}]},"payload":{"a":` + value + `}}`
	}
	const (
		cast, timestamp = "Cast$Value", "TimestampConverter$Value"
		nested          = `"type":"struct","optional":true,"fields":[{"field":"b","type":"int32"}]`
		decimal         = `"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}`
		iso             = "field=a;format=yyyy-MM-dd'T'HH:mm:ss.SSSXXX;target.type="
	)
	for _, c := range [][4]string{
		{"Flatten$Value", "delimiter=_", `{"a":{"b":{"c":1},"d":[{"e":2}]},"f":null}`, `{"a_b_c":1,"a_d":[{"e":2}],"f":null}`},
		{"Flatten$Value", "", `{"a":{"b":1},"a.b":2}`, `two fields named "a.b"`},
		{"Flatten$Value", "", row(nested, `{"b":1}`), `"payload":{"a.b":1}`},
		{"Flatten$Value", "", row(nested, `null`), `"payload":{"a.b":null}`},
		{"HoistField$Value", "field=v", `"x"`, `{"v":"x"}`},
		{"HoistField$Value", "field=v", row(`"type":"int8"`, "1"), `"payload":{"v":{"a":1}}`},
		{"SetSchemaMetadata$Value", "schema.name=N;schema.version=3", row(`"type":"int8"`, "1"), `"name":"N","version":3`},
		{"SetSchemaMetadata$Value", "schema.name=N", `{}`, "needs a schema"},
		{cast, "spec=a:int32,b:string,c:boolean,d:float64,e:int8", `{"a":"12","b":1.5,"c":2,"d":"0.25","e":-1.9,"f":"1"}`, `{"a":12,"b":"1.5","c":true,"d":0.25,"e":-1,"f":"1"}`},
		{cast, "spec=a:int8", `{"a":128}`, "does not fit in int8"},
		{cast, "spec=a:int8", `{"a":-128}`, `{"a":-128}`},
		{cast, "spec=a:int64", `{"a":"1.5"}`, "not a number"},
		{cast, "spec=a:int64", `{"a":1e30}`, "not a number"},
		{cast, "spec=a:int64", `{"a":9007199254740993.5}`, `{"a":9007199254740993}`},
		{cast, "spec=a:float32", `{"a":0.1}`, `{"a":0.1}`},
		{cast, "spec=a:float32", `{"a":1e300}`, "does not fit"},
		{cast, "spec=string", `7`, `"7"`},
		{cast, "spec=a:float64", row(decimal, `"BNI="`), `"payload":{"a":12.34}`},
		{cast, "spec=a:string", row(`"type":"int32","optional":true`, `null`), `{"type":"string","optional":true,"field":"a"}`},
		{cast, "spec=a:text", `{}`, "spec: must list"},
		{timestamp, iso + "string", `{"a":1709210096789}`, `{"a":"2024-02-29T12:34:56.789Z"}`},
		{timestamp, iso + "unix", `{"a":"2024-02-29T12:04:56.789123-00:30"}`, `{"a":1709210096789}`},
		{timestamp, iso + "unix", `{"a":"2023-02-29T12:34:56.789Z"}`, "not a time in the given format"},
		{timestamp, "field=a;format=yyyyMMdd;target.type=unix;unix.precision=seconds", `{"a":"19700102"}`, `{"a":86400}`},
		{timestamp, "field=a;target.type=Date", row(`"type":"int64"`, "-1"), `"payload":{"a":-1}`},
		{timestamp, "field=a;target.type=Time", row(`"type":"int64"`, "-1"), `"payload":{"a":86399999}`},
		{timestamp, "field=a;target.type=Timestamp", row(`"type":"int64","name":"io.debezium.time.MicroTimestamp"`, "1709210096789123"), `"payload":{"a":1709210096789}`},
		{timestamp, "field=a;target.type=string;format=YYYY", `{}`, `has "YYYY"`},
		{"TimestampRouter", "", `1`, "t-20240229 1"},
	} {
		if got := applied(t, c[0], c[1], c[2]); !strings.Contains(got, c[3]) {
			t.Errorf("%s with %s of %s: got %s, want %s", c[0], c[1], c[2], got, c[3])
		}
	}
}

func TestHeaders(t *testing.T) {
	given := []plugin.Header{{Name: "a"}, {Name: "b"}}
	r := plugin.Record{Headers: given}
	for _, class := range []*plugin.TransformClass{dropHeadersClass(), insertHeaderClass()} {
		config, _ := plugin.Parse(class.Settings, map[string]string{"headers": "a", "header": "c", "value.literal": "x"})
		transform, _ := class.New(config)
		transform.Apply(&r, nil)
	}
	if h := r.Headers; len(h) != 2 || h[0].Name+h[1].Name+h[1].Value.Text() != "bcx" || given[0].Name != "a" {
		t.Errorf("got %v from %v", h, given)
	}
}
