package transform

import (
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

func TestCopiedNullGetsItsDefault(t *testing.T) {
	row := &data.Schema{
		Type:   data.TypeStruct,
		Fields: []data.Field{{Name: "a", Schema: &data.Schema{Type: data.TypeInt32, Optional: true, Default: data.Int(7)}}},
	}
	for setting, class := range map[string]*plugin.TransformClass{"topic.field": insertClasses()[1], "exclude": replaceClasses()[1]} {
		for replaces, want := range map[bool]data.Value{true: data.Int(7), false: {}} {
			config, _ := plugin.Parse(class.Settings, map[string]string{setting: "b", defaultsName: fmt.Sprint(replaces)})
			transform, err := class.New(config)
			if err != nil {
				t.Fatal(err)
			}
			r := plugin.Record{Value: data.Datum{Schema: row, Value: data.Struct([]data.Value{{}})}}
			if _, err := transform.Apply(&r, new(data.Arena)); err != nil || !r.Value.Value.Items()[0].Equal(want) {
				t.Errorf("%s with %t: got the kind %s, %v", class.Names[0], replaces, r.Value.Value.Items()[0].Kind(), err)
			}
		}
	}
}
