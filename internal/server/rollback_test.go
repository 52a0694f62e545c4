package server

import (
	"encoding/binary"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/ops/healthcollector"
)

// lossesAfterFetch fetches from the topic orders, and returns the message of the check losses.
func lossesAfterFetch(t *testing.T, s *Server, offset int64) string {
	t.Helper()
	c, err := new(net.Dialer).DialContext(t.Context(), "tcp", s.Address("kafka", false))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version = 4
	fetch.Topics = []kmsg.FetchRequestTopic{{
		Topic:      "orders",
		Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: offset, PartitionMaxBytes: 1}},
	}}
	size := make([]byte, 4)
	_, err = c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, fetch, 1))
	if err == nil {
		_, err = io.ReadFull(c, size)
	}
	if err != nil || binary.BigEndian.Uint32(size) == 0 {
		t.Fatal("no answer: ", err)
	}
	h, err := healthcollector.Run(t.Context(), s, &healthcollector.Request{Request: health.Request{Checks: []string{"losses"}}})
	if err != nil {
		t.Fatal(err)
	}
	check := h.Report(nil).Checks[0]
	return check.Status + ": " + check.Message
}

func TestAReaderBeyondTheEndOfACopiedFolderIsReported(t *testing.T) {
	t.Parallel()
	c, fs, older := settings(), vfs.NewMem(), vfs.NewMem()
	wantQuiet := func(when string, s *Server, offset int64) {
		t.Helper()
		if got := lossesAfterFetch(t, s, offset); !strings.HasPrefix(got, "ok") {
			t.Errorf("%s: %s", when, got)
		}
	}
	s := start(t, fs, c)
	addOrders(t, s)
	wantQuiet("a seek in a new folder", s, 99)
	s.Stop()
	if _, err := vfs.Clone(fs, older, c.Data.Dir, c.Data.Dir); err != nil {
		t.Fatal(err)
	}
	s = start(t, fs, c)
	addOrders(t, s)
	wantQuiet("a seek after a restart", s, 99)
	s.Stop()

	start(t, older, c).Stop() // a restart neither ends the watch nor the warning
	s = start(t, older, c)
	wantQuiet("a reader at the end of a copy", s, 2)
	got := lossesAfterFetch(t, s, 4)
	if !strings.HasPrefix(got, "warning") || !strings.Contains(got, `offset 4 of partition 0 of "orders", which ended at 2`) {
		t.Errorf("a reader beyond the end of a copy: %s", got)
	}
	s.Stop()
	if got := lossesAfterFetch(t, start(t, older, c), 2); !strings.HasPrefix(got, "warning") {
		t.Errorf("after a restart: %s", got)
	}
}
