package diagnostics

import (
	"archive/zip"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/rpc"
)

func TestLogOmitsTexts(t *testing.T) {
	var recent RecentLog
	log := recent.Tee(slog.New(slog.DiscardHandler)).With("connector", "orders")
	log.Debug("SECRET")
	log.Info("audit", "client", "SECRET")
	log.Warn(`bad greeting "SECRET"`, "error", errors.New("SECRET"), "key", "SECRET", "offset", 7)
	log.Warn("failed", "error", fmt.Errorf("SECRET: %w", syscall.ENOSPC), "address", "amqp://u:SEC@RET@host/v?p=SECRET")
	log.Error("panicked", "panic", "SECRET", "stack", "main.f({0x5ec2e7, 0x1?})")
	var text strings.Builder
	if err := recent.Write(&text); err != nil {
		t.Fatal(err)
	}
	for _, secret := range []string{"SEC", "RET", "5ec2e7"} {
		if strings.Contains(text.String(), secret) {
			t.Errorf("%q is in:\n%s", secret, &text)
		}
	}
	for _, kept := range []string{`connector="orders"`, "offset=7", syscall.ENOSPC.Error(), "@host/v?", "main.f("} {
		if !strings.Contains(text.String(), kept) {
			t.Errorf("%q is not in:\n%s", kept, &text)
		}
	}
}

func TestLogIsBounded(t *testing.T) {
	var recent RecentLog
	log := recent.Tee(slog.New(slog.DiscardHandler))
	for i := range logLines + 5 {
		log.Info("line", "number", i, "name", strings.Repeat("x", maxLineBytes))
	}
	var text strings.Builder
	if err := recent.Write(&text); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(text.String()), "\n")
	if len(lines) != logLines || !strings.Contains(lines[0], "number=5 ") || len(lines[0]) > maxLineBytes {
		t.Errorf("there are %d lines, and the first has %d bytes: %.80s", len(lines), len(lines[0]), lines[0])
	}
}

func TestEveryProfile(t *testing.T) {
	all, err := TakeProfiles(t.Context(), time.Millisecond, ProfileNames...)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range ProfileNames {
		start := "\x1f\x8b" // gzip
		if name == Trace {
			start = "go 1."
		}
		if got := all[name].String(); !strings.HasPrefix(got, start) {
			t.Errorf("the profile %s starts with %.20q", name, got)
		}
	}
}

func TestOneProfileAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		go func() { _, _ = TakeProfiles(ctx, time.Hour, Block) }()
		synctest.Wait()
		if _, err := TakeProfiles(t.Context(), 0, Heap); !errors.Is(err, ErrBusy) {
			t.Errorf("a second profile returns %v", err)
		}
		cancel()
		synctest.Wait()
		if _, err := TakeProfiles(t.Context(), 0, Heap); err != nil {
			t.Errorf("after the first client has gone: %v", err)
		}
	})
}

func TestBundleLeavesAHungSourceBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		large := make([]byte, 3*chunkBytes)
		rand.Read(large)
		c := NewCollector(1, rpc.Alone{}, map[string]Source{
			"hung": func(context.Context, *Part) error {
				<-t.Context().Done()
				return nil
			},
			"large": func(_ context.Context, p *Part) error {
				p.Add("large", large)
				return nil
			},
		})
		defer c.Stop()
		bundle, err := c.Start(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Start(t.Context(), 1); !errors.Is(err, ErrBusy) {
			t.Errorf("a second bundle returns %v", err)
		}
		var out bytes.Buffer
		if err := bundle.Write(t.Context(), &out); err != nil {
			t.Fatal(err)
		}
		archive, err := zip.NewReader(bytes.NewReader(out.Bytes()), int64(out.Len()))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := fs.ReadFile(archive, "node-1/large"); !bytes.Equal(got, large) {
			t.Errorf("the large file has %d bytes: %v", len(got), err)
		}
		if problems, _ := fs.ReadFile(archive, "node-1/problems.json"); !bytes.Contains(problems, []byte(`"hung": "did not finish`)) {
			t.Errorf("the problems are %s", problems)
		}
	})
}
