package debezium

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

func TestRouter(t *testing.T) {
	row := &data.Schema{Type: data.TypeStruct, Name: "old", Fields: []data.Field{{Name: "id", Schema: &data.Schema{Type: data.TypeInt32}}}}
	envelope := &data.Schema{Type: data.TypeStruct, Name: "old.Envelope", Fields: []data.Field{{Name: "after", Schema: row}}}
	config, _ := plugin.Parse(routerClass.Settings, map[string]string{
		"topic.regex":                 `(.*)_\d`,
		"topic.replacement":           "$1-all",
		"key.field.name":              "shard",
		"key.field.regex":             `.*_(\d)`,
		"key.field.replacement":       "$1",
		"schema.name.adjustment.mode": "avro",
	})
	router, err := routerClass.New(config)
	if err != nil {
		t.Fatal(err)
	}
	for topic, want := range map[string]string{
		"db.t_1": `db.t-all db.t_all.Key db.t_all.Envelope db.t_all.Value {"id":7,"shard":"1"}`,
		"db.t_2": `db.t-all db.t_all.Key db.t_all.Envelope db.t_all.Value {"id":7,"shard":"2"}`,
		"db.t":   `db.t old old.Envelope old {"id":7}`,
	} {
		key := data.Struct([]data.Value{data.Int(7)})
		r := plugin.Record{
			Topic: topic,
			Key:   data.Datum{Schema: row, Value: key},
			Value: data.Datum{Schema: envelope, Value: data.Struct([]data.Value{key})},
		}
		_, err := router.Apply(&r, new(data.Arena))
		text, _ := convert.AppendJSON(nil, r.Key)
		got := r.Topic + " " + r.Key.Schema.Name + " " + r.Value.Schema.Name + " " + r.Value.Schema.Fields[0].Schema.Name + " " + string(text)
		if got != want || err != nil {
			t.Errorf("%s: got %s, %v", topic, got, err)
		}
	}
}
