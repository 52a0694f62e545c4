package debezium

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
)

func TestExpandingRoundsNoNumber(t *testing.T) {
	payload := data.Datum{Value: data.String(`{"id":18446744073709551615,"price":1.10,"mixed":[0.5,2,9007199254740993]}`)}
	got, err := convert.AppendJSON(nil, new(expander).expand(payload, "payload", new(data.Arena)))
	if err != nil || string(got) != `{"id":18446744073709551615,"price":1.1,"mixed":[0.5,2.0,9007199254740993]}` {
		t.Errorf("%s, %v", got, err)
	}
}
