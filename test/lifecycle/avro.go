//go:build linux

package lifecycle

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net/http"

	"github.com/polylog-mq/polylog/test/lifecycle/judge"
)

// paymentSchema is a registered version of the payments' Avro schema. The test encodes and decodes
// payments itself, so that a mistake in Polylog's codec cannot cancel out.
type paymentSchema struct {
	ID uint32
	// hasCoupon means the second version. Its new field comes first, so a reader that takes the wrong
	// version gets every field wrong.
	hasCoupon bool
}

func (w *world) registerPaymentSchema(hasCoupon bool) *paymentSchema {
	fields := `{"name":"id","type":"long"},{"name":"cents","type":"long"},{"name":"paid","type":"long"},{"name":"method","type":"string"}`
	if hasCoupon {
		fields = `{"name":"coupon","type":["null","long"],"default":null},` + fields
	}
	body := map[string]string{"schema": `{"type":"record","name":"Payment","fields":[` + fields + `]}`}
	s := &paymentSchema{hasCoupon: hasCoupon}
	w.await(func() error {
		return w.nodes[0].request(http.MethodPost, "/v1/registry/subjects/payments-value/versions", body, s)
	})
	return s
}

// header returns the start of a record in the registry's wire format.
func (s *paymentSchema) header() []byte { return binary.BigEndian.AppendUint32([]byte{0}, s.ID) }

// encode needs a payment that has a coupon if the schema has.
func (s *paymentSchema) encode(p judge.Write) []byte {
	value := s.header()
	if s.hasCoupon {
		value = binary.AppendVarint(binary.AppendVarint(value, 1), *p.Coupon) // 1 is the union's branch
	}
	for _, n := range []int64{p.ID, p.Amount, p.Time, int64(len(p.Key))} {
		value = binary.AppendVarint(value, n)
	}
	return append(value, p.Key...)
}

// decode reads a payment of this version or the first.
func (s *paymentSchema) decode(value []byte) (judge.Row, error) {
	numbers := []string{"id", "cents", "paid", "length of method"}
	if s.hasCoupon && bytes.HasPrefix(value, s.header()) {
		numbers = append([]string{"branch of coupon", "coupon"}, numbers...)
	}
	rest, row := bytes.NewBuffer(value), judge.Row{}
	rest.Next(len(s.header()))
	for _, name := range numbers {
		n, err := binary.ReadVarint(rest)
		if err != nil {
			return nil, fmt.Errorf("reading the %s of the payment %x: %w", name, value, err)
		}
		row[name] = n
	}
	row["method"] = rest.String()
	return row, nil
}
