package sqs

import (
	"bytes"
	"encoding/base64"
	"testing"
)

// The input gets a valid checksum, so that it reaches the fields.
func FuzzReceipt(f *testing.F) {
	f.Add([]byte{receiptVersion, 1, 0x80, 2, 3, 4})
	f.Fuzz(func(t *testing.T, body []byte) {
		var cluster [16]byte
		handle := base64.StdEncoding.EncodeToString(seal(cluster, bytes.Clone(body)))
		if _, ok := parseReceipt([16]byte{1}, handle); ok {
			t.Error("another cluster accepts the handle")
		}
		id, _ := parseReceipt(cluster, handle)
		if again, ok := parseReceipt(cluster, receiptOf(cluster, id)); !ok || again != id {
			t.Errorf("%v is read as %v, %v", id, again, ok)
		}
	})
}
