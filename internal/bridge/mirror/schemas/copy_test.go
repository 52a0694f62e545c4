package schemas

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/polylog-mq/polylog/internal/state/subject"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

func TestEndlessReferences(t *testing.T) {
	var asked atomic.Int32
	source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if n := asked.Add(1); n <= 2*maxReferenceDepth {
			fmt.Fprintf(w, `{"id":%d,"schema":"{}","references":[{"name":"next","subject":"s%d","version":1}]}`, n, n)
		}
	}))
	defer source.Close()
	c, err := New(&Address{URL: source.URL}, new(http.Transport), brokertest.Running(t).Registry.Tenant("").AsMirror())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	err = c.copyVersion(t.Context(), versionKey{subject.ParseName("s0", ""), 1}, 0)
	if err == nil || !strings.Contains(err.Error(), "chain of more than") {
		t.Errorf("after %d requests: %v", asked.Load(), err)
	}
}
