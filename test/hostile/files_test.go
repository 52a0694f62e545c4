package hostile

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestIdleClientsLeaveTheLogItsFiles: the WAL can open its next file even when clients hold
// every available connection.
func TestIdleClientsLeaveTheLogItsFiles(t *testing.T) {
	frugal := filepath.Join(t.TempDir(), "polylog")
	script := fmt.Sprintf("#!/bin/sh\nulimit -n 700 && exec '%s' \"$@\"\n", harness.Binary(t))
	if err := os.WriteFile(frugal, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("POLYLOG_BINARY", frugal)
	s := harness.Start(t)
	c, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka()), kgo.AllowAutoTopicCreation(),
		kgo.DefaultProduceTopic("much"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // the client would try for ever
	defer cancel()
	big := &kgo.Record{Value: make([]byte, 900_000)}
	if err := c.ProduceSync(ctx, big).FirstErr(); err != nil {
		t.Fatal(err)
	}
	for _, address := range []string{s.Kafka(), s.Address("amqp")} {
		dial(t, address, 700)
	}
	for range 200 { // enough to fill a 64 MiB WAL file
		if err := c.ProduceSync(ctx, &kgo.Record{Value: big.Value}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	s.Stop()
}
