package kafka

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

func TestMeters(t *testing.T) {
	var m meters
	key := meterKey{"x", "ann", ""}
	for i, c := range []struct {
		at   time.Duration
		n    float64
		want time.Duration
	}{
		{0, 100, 0},
		{0, 50, 500 * time.Millisecond},
		{time.Second, 0, 0},
		{time.Second, 50, 0},
		{time.Second, 100, time.Second},
		{time.Second, 1e9, maxThrottle},
		{time.Hour, 100, 0},
		{24 * time.Hour, 100, 0},
	} {
		if i == 6 {
			key.client = "another" // has its own meter
		}
		if got := m.use(key, 100, c.n, c.at); got != c.want {
			t.Errorf("step %d: wait %v, want %v", i, got, c.want)
		}
	}
}

// alterQuota sets a limit for a user or client; "" is the default.
func (r *rig) alterQuota(kind, name, limit string, value float64) int16 {
	r.t.Helper()
	req, e := kmsg.NewPtrAlterClientQuotasRequest(), kmsg.NewAlterClientQuotasRequestEntry()
	req.Version = 1
	x := kmsg.NewAlterClientQuotasRequestEntryEntity()
	x.Type = kind
	if name != "" {
		x.Name = &name
	}
	op := kmsg.NewAlterClientQuotasRequestEntryOp()
	op.Key, op.Value, op.Remove = limit, value, value < 0
	e.Entity, e.Ops = append(e.Entity, x), append(e.Ops, op)
	req.Entries = append(req.Entries, e)
	return r.ask(req).(*kmsg.AlterClientQuotasResponse).Entries[0].ErrorCode
}

func TestClientQuotas(t *testing.T) {
	r := newRig(t)
	list := func(strict bool, components ...kmsg.DescribeClientQuotasRequestComponent) (out []string) {
		t.Helper()
		req := kmsg.NewPtrDescribeClientQuotasRequest()
		req.Version, req.Strict, req.Components = 1, strict, components
		resp := r.ask(req).(*kmsg.DescribeClientQuotasResponse)
		if resp.ErrorCode != errNone {
			out = append(out, fmt.Sprint("code ", resp.ErrorCode))
		}
		for _, e := range resp.Entries {
			line := ""
			for _, x := range e.Entity {
				line += x.Type + "="
				if x.Name != nil {
					line += *x.Name
				}
			}
			for _, v := range e.Values {
				line += fmt.Sprintf(" %s:%g", v.Key, v.Value)
			}
			out = append(out, line)
		}
		return out
	}
	if got := list(false); len(got) != 0 {
		t.Errorf("at first there are %q", got)
	}
	codes := []int16{
		r.alterQuota("user", "ann", access.ProduceRate, 1000),
		r.alterQuota("client-id", "", access.FetchRate, 0.5),
		r.alterQuota("user", "ann", "speed", 1),
		r.alterQuota("host", "x", access.FetchRate, 1),
	}
	if !slices.Equal(codes, []int16{0, 0, errInvalidRequest, errInvalidRequest}) {
		t.Errorf("codes %v", codes)
	}
	any := kmsg.DescribeClientQuotasRequestComponent{EntityType: "user", MatchType: kmsg.QuotasMatchTypeAny}
	all, users := list(false), list(true, any)
	if !slices.Equal(all, []string{"client-id= consumer_byte_rate:0.5", "user=ann producer_byte_rate:1000"}) || !slices.Equal(users, all[1:]) {
		t.Errorf("there are %q, of users %q", all, users)
	}
	any.EntityType = "host"
	if got := list(false, any); !slices.Equal(got, []string{fmt.Sprint("code ", errInvalidRequest)}) {
		t.Errorf("an unknown type: %q", got)
	}
}

// A client over its quota is still answered, with a throttle time.
func TestThrottle(t *testing.T) {
	r := newRig(t)
	r.topic("t", 1)
	batch := batchOf(t, record.Template(record.None), now(), "a")
	first := r.ask(produceRequest(9, "t", [16]byte{}, batch)).(*kmsg.ProduceResponse)
	if code := r.alterQuota("client-id", "test", access.ProduceRate, float64(len(batch))); code != errNone {
		t.Fatal(code)
	}
	second := dial(t, r.address).ask(produceRequest(9, "t", [16]byte{}, batch)).(*kmsg.ProduceResponse)
	if first.ThrottleMillis != 0 || second.ThrottleMillis <= 0 || second.Topics[0].Partitions[0].ErrorCode != errNone {
		t.Errorf("throttled for %d ms, then %d", first.ThrottleMillis, second.ThrottleMillis)
	}
	r.alterQuota("client-id", "test", access.ProduceRate, -1)
	third := dial(t, r.address).ask(produceRequest(9, "t", [16]byte{}, batch)).(*kmsg.ProduceResponse)
	if third.ThrottleMillis != 0 {
		t.Errorf("without a quota throttled for %d ms", third.ThrottleMillis)
	}
}
