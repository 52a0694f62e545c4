package shovel

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

func TestParse(t *testing.T) {
	text := func(s string) *string { return &s }
	const uris = `"src-uri":"amqp://","dest-uri":["amqp://h"],`
	for _, c := range []struct {
		name, value string
		want        Config
	}{
		{"the least", uris + `"src-queue":"q"`, Config{
			Source: Source{Queue: "q", Prefetch: 1000, Count: Never}, Ack: link.OnConfirm, Delay: 5 * time.Second,
		}},
		{
			"the most", uris + `"src-protocol":"amqp091","src-exchange":"x","src-exchange-key":"k","src-consumer-args":{"x-priority":5},
				"src-prefetch-count":7,"src-delete-after":"queue-length","ack-mode":"on-publish","reconnect-delay":0.5,
				"dest-protocol":"amqp091","dest-queue":"d","dest-queue-args":{"x-queue-type":"quorum"},"dest-predeclared":true,
				"dest-add-forward-headers":true,"dest-add-timestamp-header":true,"dest-publish-properties":{"delivery_mode":2,"type":"t"}`,
			Config{
				Source: Source{Exchange: "x", Key: "k", Consumer: field.Table(nil).AppendInt("x-priority", 5), Prefetch: 7, Count: QueueLength},
				Destination: Destination{
					Queue:          text("d"),
					Arguments:      field.Table(nil).AppendString("x-queue-type", "quorum"),
					Predeclared:    true,
					ForwardHeaders: true,
					Timestamp:      true,
					Properties:     field.Properties{Flags: field.HasDeliveryMode | field.HasType, DeliveryMode: 2, Type: []byte("t")},
				},
				Ack: link.OnPublish, Delay: 500 * time.Millisecond,
			},
		},
		{"the old names", uris + `"src-queue":"q","prefetch-count":9,"delete-after":5,"add-forward-headers":true,"add-timestamp-header":true,"publish-properties":[]`, Config{
			Source:      Source{Queue: "q", Prefetch: 9, Count: 5},
			Destination: Destination{ForwardHeaders: true, Timestamp: true},
			Ack:         link.OnConfirm,
			Delay:       5 * time.Second,
		}},
		{"the new names count", uris + `"src-queue":"q","src-prefetch-count":1,"prefetch-count":9,"src-delete-after":"never","delete-after":5`, Config{
			Source: Source{Queue: "q", Prefetch: 1, Count: Never}, Ack: link.OnConfirm, Delay: 5 * time.Second,
		}},
		{"an exchange that is empty is one", uris + `"src-queue":"q","dest-exchange":"","dest-exchange-key":"k","src-prefetch-count":100000`, Config{
			Source:      Source{Queue: "q", Prefetch: 65535, Count: Never},
			Destination: Destination{Exchange: text(""), Key: text("k")},
			Ack:         link.OnConfirm,
			Delay:       5 * time.Second,
		}},
	} {
		got, err := Parse("name", []byte("{"+c.value+"}"))
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		if len(got.Source.URIs) != 1 || !got.Source.URIs[0].Local() || len(got.Destination.URIs) != 1 || got.Destination.URIs[0].Host != "h" {
			t.Errorf("%s: %v to %v", c.name, got.Source.URIs, got.Destination.URIs)
		}
		if v := got.Vhosts(); len(v) != 1 || v[0] != "/" {
			t.Errorf("%s: vhosts %v", c.name, v)
		}
		got.Source.URIs, got.Destination.URIs = nil, nil
		if !reflect.DeepEqual(*got, c.want) {
			t.Errorf("%s:\n got %+v\nwant %+v", c.name, *got, c.want)
		}
	}
}

func TestParseRefuses(t *testing.T) {
	const good = `"src-uri":"amqp://u:secret@h","dest-uri":"amqp://","src-queue":"q"`
	for _, c := range []struct{ value, want string }{
		{`"x"`, "must be an object"},
		{`[]`, "Must specify 'src-exchange' or 'src-queue'\nKey \"src-uri\" not found in name\nKey \"dest-uri\" not found in name"},
		{`{` + good + `,"src-exchange":"x"}`, "Cannot specify 'src-exchange' and 'src-queue'"},
		{`{` + good + `,"dest-exchange":"x","dest-queue":"q"}`, "Cannot specify 'dest-exchange' and 'dest-queue'"},
		{`{` + good + `,"src-delete-after":5,"ack-mode":"no-ack"}`, "Cannot specify 'no-ack' and numerical 'delete-after'"},
		{`{` + good + `,"delete-after":5,"ack-mode":"no-ack"}`, "Cannot specify 'no-ack' and numerical 'delete-after'"},
		{`{` + good + `,"src-protocol":"amqp10"}`, "AMQP 1.0 is not supported"},
		{`{` + good + `,"dest-protocol":"amqp10","dest-address":"a"}`, "AMQP 1.0 is not supported"},
		{`{` + good + `,"foo":1,"bar":2}`, "Unrecognised terms bar, foo in name"},
		{`{` + good + `,"ack-mode":"x"}`, `ack-mode should be one of on-confirm, on-publish, no-ack, actually was "x"`},
		{`{` + good + `,"reconnect-delay":"x"}`, "reconnect-delay should be a number"},
		{`{` + good + `,"src-prefetch-count":"x"}`, "src-prefetch-count should be a number"},
		{`{` + good + `,"src-delete-after":"x"}`, "src-delete-after should be"},
		{`{` + good + `,"src-delete-after":-1}`, "src-delete-after should be"},
		{`{` + good + `,"dest-queue":5}`, "dest-queue should be"},
		{`{` + good + `,"dest-queue":"` + strings.Repeat("x", 256) + `"}`, "dest-queue should be"},
		{`{` + good + `,"dest-queue-args":"x"}`, "dest-queue-args should be an object"},
		{`{` + good + `,"dest-add-forward-headers":"x"}`, "dest-add-forward-headers should be boolean"},
		{`{` + good + `,"dest-publish-properties":{"x":1}}`, "dest-publish-properties has unrecognised terms: x"},
		{`{` + good + `,"dest-publish-properties":{"type":1}}`, "dest-publish-properties has type, which should be"},
		{`{"src-queue":"q","src-uri":"amqp://u:secret@h:x","dest-uri":[]}`, "src-uri has an invalid URI at position 1"},
		{`{"src-queue":"q","src-uri":[5],"dest-uri":[]}`, "dest-uri has no URI"},
	} {
		_, err := Parse("name", []byte(c.value))
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s\n got %v\nwant %s", c.value, err, c.want)
		}
	}
}
