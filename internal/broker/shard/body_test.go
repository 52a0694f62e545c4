package shard

import (
	"bytes"
	"errors"
	"testing"
)

func TestBodyRoundTrip(t *testing.T) {
	data := []byte{BodyVersion}
	start := len(data)
	data = append(BeginCommand(data, KindTopic), "define"...)
	EndCommand(data, start)
	start = len(data)
	data = appendTargets(BeginCommand(data, KindAppend), Target{7, 0}, Target{1 << 40, 9})
	data = append(data, "batches"...)
	EndCommand(data, start)

	b, err := OpenBody(data)
	if err != nil {
		t.Fatal(err)
	}
	kind, payload, err := b.Next()
	if err != nil || kind != KindTopic || string(payload) != "define" || !b.More() {
		t.Fatalf("first command: %d %q %v", kind, payload, err)
	}
	kind, payload, err = b.Next()
	if err != nil || kind != KindAppend || b.More() {
		t.Fatalf("second command: %d %v", kind, err)
	}
	targets, f, _, batches, err := splitAppend(payload)
	if f != (BatchInfo{TTL: -1, Bytes: -1}) {
		t.Errorf("batch info out of nothing: %+v", f)
	}
	if err != nil || targets.len() != 2 || targets.at(0) != (Target{7, 0}) || targets.at(1) != (Target{1 << 40, 9}) {
		t.Fatalf("targets: %v %v", targets, err)
	}
	if string(batches) != "batches" || !bytes.Equal(data[b.pos-len(batches):b.pos], batches) {
		t.Fatalf("batches %q do not end where the command does", batches)
	}
}

func TestBodyRefusesWhatItDoesNotKnow(t *testing.T) {
	for _, data := range [][]byte{nil, {0}, {BodyVersion + 1}} {
		if _, err := OpenBody(data); !errors.Is(err, ErrBody) {
			t.Errorf("%v: %v", data, err)
		}
	}
	for _, data := range [][]byte{{BodyVersion, 1}, {BodyVersion, 1, 1, 0, 0, 0}, {BodyVersion, 1, 0xff, 0xff, 0xff, 0xff, 0}} {
		b, err := OpenBody(data)
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := b.Next(); !errors.Is(err, ErrBody) {
			t.Errorf("%v: %v", data, err)
		}
	}
	for _, payload := range [][]byte{
		nil,
		{0, 0, 0},
		{1, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0},
		{2, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0},
		{2, 0, 0, 1},
		{8, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0},
		{4, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0},
		{4, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 9},
		{0, 1, 0, 0},
		{0, 0xff, 0xff},
	} {
		if _, _, _, _, err := splitAppend(payload); !errors.Is(err, ErrBody) {
			t.Errorf("append %v: %v", payload, err)
		}
	}
}

func FuzzBody(f *testing.F) {
	f.Add([]byte{BodyVersion, 1, 14, 0, 0, 0, 0, 1, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 'x', 'y', 2, 0, 0, 0, 0})
	f.Fuzz(func(t *testing.T, data []byte) {
		b, err := OpenBody(data)
		if err != nil {
			return
		}
		again := data[:1:1]
		for b.More() {
			kind, payload, err := b.Next()
			if err != nil {
				return
			}
			start := len(again)
			again = BeginCommand(again, kind)
			if targets, f, conds, batches, err := splitAppend(payload); err == nil && kind == KindAppend && targets.len() > 0 {
				var list []Target
				for i := range targets.len() {
					list = append(list, targets.at(i))
				}
				if payload[0]&appendHasInfo != 0 {
					begin := len(again)
					again = appendPublish(again, list, &f, conds)
					if got := again[begin:]; len(got)+len(batches) != len(payload) {
						return // a BatchInfo and conditions can be written in more than one way
					}
				} else {
					again = appendTargets(again, list...)
				}
				again = append(again, batches...)
			} else {
				again = append(again, payload...)
			}
			EndCommand(again, start)
		}
		if !bytes.Equal(again, data) {
			t.Fatalf("%x was read as %x", data, again)
		}
	})
}
