package registry

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/klauspost/compress/s2"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

func TestCompilingStoredSchemasIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New(nil, nil, nil)
		for range maxParsers {
			r.compilers.tokens <- struct{}{}
		}
		s := &subject.Schema{Content: &subject.Content{Format: "AVRO", Compressed: string(s2.Encode(nil, []byte(`"int"`)))}}
		done := make(chan error, 1)
		go func() {
			_, err := r.Tenant("").compiled(nil, s)
			done <- err
		}()
		synctest.Wait()
		if len(done) > 0 {
			t.Fatal("a schema was compiled beyond the limit")
		}
		r.compilers.leave()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// A large candidate counts against the budget and keeps others waiting until its comparison ends.
func TestCandidatesReserveMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := budget.New(128<<20, slog.New(slog.DiscardHandler))
		tenant, req := New(nil, nil, memory).Tenant(""), Request{Text: `"int"` + strings.Repeat(" ", 100_000)}
		entered, finish := make(chan struct{}, maxParsers), make(chan struct{})
		for range maxParsers {
			go func() {
				err := tenant.withCandidate(t.Context(), &subject.Registry{}, subject.Name{Subject: "s"}, req, false, func(*candidate) error {
					entered <- struct{}{}
					<-finish
					return nil
				})
				if err != nil {
					t.Error(err)
				}
			}()
		}
		synctest.Wait()
		if requests, _ := memory.Usage(); len(entered) != 1 || requests.Reserved != int64(schema.CompileMemory(len(req.Text))-budget.Allowance) {
			t.Errorf("%d candidates exist, and %d bytes are reserved", len(entered), requests.Reserved)
		}
		close(finish)
		synctest.Wait()
		if requests, _ := memory.Usage(); len(entered) != maxParsers || requests.Reserved != 0 {
			t.Errorf("%d candidates were compiled, and %d bytes stay reserved", len(entered), requests.Reserved)
		}
	})
}
