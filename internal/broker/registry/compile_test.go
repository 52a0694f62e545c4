package registry

import (
	"testing"
	"testing/synctest"

	"github.com/klauspost/compress/s2"

	"github.com/polylog-mq/polylog/internal/state/subject"
)

func TestCompilingStoredSchemasIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New(nil, nil)
		for range maxParsers {
			r.compilers <- struct{}{}
		}
		s := &subject.Schema{Content: &subject.Content{Format: "AVRO", Compressed: string(s2.Encode(nil, []byte(`"int"`)))}}
		done := make(chan error, 1)
		go func() {
			_, err := r.Tenant("").compiled(nil, s)
			done <- err
		}()
		if synctest.Wait(); len(done) > 0 {
			t.Fatal("a schema was compiled beyond the limit")
		}
		<-r.compilers
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
