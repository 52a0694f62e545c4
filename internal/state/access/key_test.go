package access

import (
	"encoding/hex"
	"errors"
	"testing"
)

func TestAccessKeys(t *testing.T) {
	w := newWorld(t)
	key := AccessKey{ID: "AKIA1", User: "app", Sealed: []byte("sealed"), Created: 7}
	if err := w.apply(&PutAccessKey{key}); !errors.Is(err, ErrUnknownUser) {
		t.Error(err)
	}
	must(t, w.apply(&PutUser{Name: "app"}), w.apply(&PutAccessKey{key}))
	other := key
	other.ID, other.Tenant = "123456789012", "acme"
	must(t, w.apply(&PutAccessKey{other}))
	got := w.s.Snapshot().AccessKeys()
	if len(got) != 2 || got[0].Tenant != "acme" || string(got[1].Sealed) != "sealed" || got[1].Created != 7 {
		t.Errorf("the keys are %+v", got)
	}
	for _, bad := range []AccessKey{
		{ID: "a", User: "app", Sealed: []byte("s")},
		{ID: "a/b/c", User: "app", Sealed: []byte("s")},
		{ID: "abcd", User: "app"},
	} {
		if err := w.apply(&PutAccessKey{bad}); !errors.Is(err, ErrInvalidUser) {
			t.Errorf("%+v: %v", bad, err)
		}
	}
	w.s.TenantGone("acme")
	w.restart()
	if s := w.s.Snapshot(); s.AccessKey("123456789012") != nil || s.AccessKey("AKIA1") == nil {
		t.Error("the keys of a tenant go with it, and no others")
	}
	must(t, w.apply(&DeleteUser{"app"}))
	if w.s.Snapshot().HasAccessKeys() {
		t.Error("the keys of a user outlive it")
	}
	if err := w.apply(&DeleteAccessKey{"AKIA1"}); !errors.Is(err, ErrUnknownKey) {
		t.Error(err)
	}
}

func TestQuotas(t *testing.T) {
	w := newWorld(t)
	ann, all := Subject{Kind: QuotaUser, Name: "ann"}, Subject{Kind: QuotaUser, Default: true}
	tool := Subject{Kind: QuotaClient, Name: "tool"}
	set := func(name string, v float64) []LimitChange { return []LimitChange{{Name: name, Value: v}} }
	must(t, w.apply(&ChangeQuota{[]Subject{ann}, set(ProduceRate, 1000)}), w.apply(&ChangeQuota{[]Subject{ann}, set(FetchRate, 0.5)}),
		w.apply(&ChangeQuota{[]Subject{all}, set(RequestShare, 50)}), w.apply(&ChangeQuota{[]Subject{tool, ann}, set(FetchRate, 9)}),
		w.apply(&ChangeQuota{[]Subject{{Kind: QuotaIP, Name: "10.0.0.1"}}, set(ConnectionRate, 9)}))
	q := w.s.Snapshot().Quota(ann)
	if v, ok := q.Limit(FetchRate); len(w.s.Snapshot().Quotas()) != 4 || len(q.Limits) != 2 || v != 0.5 || !ok {
		t.Errorf("the quota is %+v", q)
	}
	must(t, w.apply(&ChangeQuota{[]Subject{ann}, []LimitChange{{Name: ProduceRate, Remove: true}, {Name: FetchRate, Remove: true}}}))
	if w.s.Snapshot().Quota(ann) != nil {
		t.Error("a quota without limits is there")
	}
	for _, bad := range []*ChangeQuota{
		{nil, nil},
		{[]Subject{ann, tool}, nil},
		{[]Subject{{Kind: QuotaUser}}, nil},
		{[]Subject{{Kind: "host", Name: "x"}}, nil},
		{[]Subject{ann}, set("speed", 1)},
		{[]Subject{ann}, set(ProduceRate, 0)},
		{[]Subject{ann}, set(ConnectionRate, 1)},
	} {
		if err := w.apply(bad); !errors.Is(err, ErrInvalidQuota) {
			t.Errorf("%+v: %v", bad, err)
		}
	}
}

// TestFormatOfKeys checks the encoding against docs/format/access.md.
func TestFormatOfKeys(t *testing.T) {
	w := newWorld(t)
	key := &PutAccessKey{AccessKey{ID: "key", User: "u", Tenant: "t", Sealed: []byte("s"), Created: 1}}
	quota := &ChangeQuota{[]Subject{{Kind: QuotaUser, Default: true}}, []LimitChange{{Name: ProduceRate, Value: 2}}}
	must(t, w.apply(&PutUser{Name: "u"}), w.apply(key), w.apply(quota))
	rate := "1270726f64756365725f627974655f72617465" + "8080808080808080" + "40"
	for _, c := range []struct {
		cmd  Command
		want string
	}{
		{key, "0c036b6579" + "0175" + "0174" + "0173" + "02"},
		{&DeleteAccessKey{"key"}, "0d036b6579"},
		{quota, "0e01" + "0475736572" + "00" + "01" + "01" + rate + "00"},
	} {
		if got := hex.EncodeToString(c.cmd.AppendTo(nil)); got != c.want {
			t.Errorf("%+v is logged as %s, want %s", c.cmd, got, c.want)
		}
	}
	if got := hex.EncodeToString(w.cut["kkey"]); got != "01"+"0175"+"0174"+"0173"+"02" {
		t.Errorf("the page of a key is %s", got)
	}
	if got := hex.EncodeToString(w.cut["quser*0:"]); got != "0101"+"0475736572"+"00"+"01"+"01"+rate {
		t.Errorf("the page of a quota is %s", got)
	}
}
