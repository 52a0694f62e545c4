package sqs

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

func TestForwardedTextIsNoNumber(t *testing.T) {
	r := record.Record{Value: []byte("body")}
	r.Headers.Add(headerTypes, []byte(`["Number","Number.int"]`))
	r.Headers.Add("trace", []byte("abc"))
	r.Headers.Add("count", []byte("7"))
	got := fromRecord(&r, 1).attributes
	if len(got) != 2 || got[0].Value.DataType != "String" || got[1].Value.DataType != "Number.int" {
		t.Errorf("attributes: %+v", got)
	}
}
