package wire

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
)

// frames pairs performatives with their bytes, in the order of the specification's fields.
var frames = []struct {
	p    Performative
	body string
}{
	{&SASLMechanisms{[]string{"a"}}, "005340 c00a01 e00701b30000000161"},
	{&SASLInit{"a", []byte{}, "b"}, "005341 c00903 a30161 a000 a10162"},
	{&SASLChallenge{[]byte{}}, "005342 c00301 a000"},
	{&SASLResponse{[]byte{1}}, "005343 c00401 a00101"},
	{&SASLOutcome{SASLOK}, "005344 c00301 5000"},
	{
		&Open{"", "a", Some[uint32](1), Some[uint16](2), Some[uint32](0), nil, []string{"a"}, Map()},
		"005310 c01b0a a100 a10161 5201 600002 43 40 40 40 e00701b30000000161 c10100",
	},
	{&Begin{Some[uint16](0), 1, 2, 3, Some[uint32](4), nil, nil, Map()}, "005311 c01108 600000 5201 5202 5203 5204 40 40 c10100"},
	{
		&Attach{
			Name:                 "a",
			Handle:               1,
			SenderSettleMode:     Some(SendSettled),
			InitialDeliveryCount: Some[uint32](2),
			MaxMessageSize:       Some[uint64](3),
			Properties:           Map(),
		},
		"005312 c0170e a10161 5201 42 5001 40 40 40 40 40 5202 5303 40 40 c10100",
	},
	{
		&Attach{
			Role:   Receiver,
			Source: &Source{Dynamic: true, Filter: Map(), DefaultOutcome: State{Kind: DescReleased}},
			Target: &Target{Address: Some("")},
		},
		"005312 c02307 a100 43 41 40 40 005328c00f09 40404040 41 4040 c10100 00532645 005329c00301a100",
	},
	{&Attach{Target: &Target{Coordinator: true, Capabilities: []string{"a"}}}, "005312 c01707 a100 43 42 404040 005330c00a01e00701b30000000161"},
	{
		&Flow{Some[uint32](1), 2, 3, 4, Some[uint32](5), Some[uint32](6), Some[uint32](7), Optional[uint32]{}, false, true, Value{}},
		"005313 c0120a 5201 5202 5203 5204 5205 5206 5207 40 40 41",
	},
	{
		&Transfer{Handle: 1, DeliveryID: Some[uint32](2), DeliveryTag: []byte{3}, More: true, Aborted: true, Payload: []byte{9}},
		"005314 c00f0a 5201 5202 a00103 40 40 41 40 40 40 41 09",
	},
	{&Disposition{Receiver, 1, Some[uint32](2), true, State{Kind: DescAccepted}}, "005315 c00b05 41 5201 5202 41 00532445"},
	{&Disposition{State: State{Kind: DescModified, UndeliverableHere: true, Annotations: Map()}}, "005315 c01005 42434040 005327c00603 40 41 c10100"},
	{&Disposition{State: State{Kind: DescRejected, Error: &Error{Condition: "a"}}}, "005315 c01405 42434040 005325c00a01 00531dc00401a30161"},
	{&Detach{Handle: 1, Closed: true}, "005316 c00402 5201 41"},
	{&End{}, "005317 45"},
	{&Close{&Error{Condition: "a", Description: "b"}}, "005318 c00d01 00531dc00702 a30161 a10162"},
}

// parseAs parses a frame into a new performative of the same type as like.
func parseAs(like Performative, b []byte) (Performative, error) {
	f, _, _, err := ParseFrame(b, 0)
	p := reflect.New(reflect.TypeOf(like).Elem()).Interface().(Performative)
	return p, errors.Join(err, p.Parse(f))
}

func TestPerformatives(t *testing.T) {
	for _, x := range frames {
		b := x.p.Append([]byte{0xff}, 258)[1:]
		if !bytes.Equal(b[HeadSize-2:], unhex("0102"+x.body)) {
			t.Errorf("%T: wrote %x, want %s", x.p, b[HeadSize:], x.body)
		}
		if got, err := parseAs(x.p, b); err != nil || !reflect.DeepEqual(got, x.p) {
			t.Errorf("got %+v, %v; want %+v", got, err, x.p)
		}
	}
}

func TestInvalidPerformatives(t *testing.T) {
	for body, p := range map[string]Performative{
		"005316 45":                              &Detach{},      // no handle
		"005316 c00a01 800000000100000000":       &Detach{},      // a handle beyond 32 bits
		"005316 c00302 43 43":                    &Detach{},      // a number for a flag
		"005317 45":                              &Close{},       // another performative
		"005318 40":                              &Close{},       // no list
		"005318 c00501 00531d45":                 &Close{},       // an error without a condition
		"005315 c00605 41434040 41":              &Disposition{}, // a state that is not described
		"005312 c00b06 a100 43 42 4040 00532945": &Attach{},      // a target as the source
	} {
		if _, err := parseAs(p, endFrame(append(AppendHeartbeat(nil), unhex(body)...), 0)); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: got %v", body, err)
		}
	}
	if _, err := parseAs(&Open{}, (&Open{OfferedCapabilities: make([]string, maxSymbols+1)}).Append(nil, 0)); err == nil {
		t.Error("too many capabilities were accepted")
	}
}

func TestParseFrame(t *testing.T) {
	for _, x := range []struct {
		hex  string
		size int
		ok   bool
		err  error
	}{
		{"00000008 020000", 0, false, nil},
		{"00000008 02000000 ff", 8, true, nil},
		{"00000200 02000000", 512, false, nil},
		{"00000010 03000000 ffffffff 00531745", 16, true, nil},
		{"00000201 02000000", 0, false, ErrFrameTooLarge},
		{"00000007 02000000", 0, false, ErrFrameHeader},
		{"00000008 01000000", 0, false, ErrFrameHeader},
		{"00000008 02020000", 0, false, ErrFrameHeader},
		{"0000000c 02010000 00531745", 12, false, ErrMalformed},
		{"00000009 02000000 45", 9, false, ErrMalformed},
	} {
		if _, size, ok, err := ParseFrame(unhex(x.hex), 512); size != x.size || ok != x.ok || !errors.Is(err, x.err) {
			t.Errorf("%s: got %d, %v, %v", x.hex, size, ok, err)
		}
	}
}

func TestAppendHeadFillsTheFrame(t *testing.T) {
	for remaining := 480; remaining < 520; remaining++ {
		sent, got := Transfer{More: true}, Transfer{}
		b, n := sent.AppendHead([]byte{0xff}, 0, remaining, 512)
		f, size, _, err := ParseFrame(append(b[1:], make([]byte, n)...), 512)
		if err != nil || got.Parse(f) != nil || len(got.Payload) != n || got.More != (n < remaining) || got.More && size != 512 {
			t.Errorf("%d bytes: took %d in a frame of %d, more %v, %v", remaining, n, size, got.More, err)
		}
	}
}

func TestHotFramesDoNotAllocate(t *testing.T) {
	b, tag := make([]byte, 0, 256), []byte{1}
	frame := func(b []byte) Frame {
		f, _, _, _ := ParseFrame(b, 0)
		return f
	}
	if n := testing.AllocsPerRun(10, func() {
		transfer, flow, disposition := Transfer{DeliveryTag: tag}, Flow{}, Disposition{State: State{Kind: DescAccepted}}
		transfer.AppendHead(b, 0, 1000, 512)
		if transfer.Parse(frame(transfer.Append(b, 0))) != nil || flow.Parse(frame(flow.Append(b, 0))) != nil ||
			disposition.Parse(frame(disposition.Append(b, 0))) != nil {
			t.Error("a frame was refused")
		}
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func FuzzFrame(f *testing.F) {
	for i, x := range frames {
		f.Add(uint(i), x.p.Append(nil, 0))
	}
	f.Fuzz(func(t *testing.T, i uint, b []byte) {
		p, err := parseAs(frames[i%uint(len(frames))].p, b)
		if err != nil {
			return
		}
		if again, err := parseAs(p, p.Append(nil, 0)); err != nil || !reflect.DeepEqual(again, p) {
			t.Fatalf("%+v became %+v, %v", p, again, err)
		}
	})
}
