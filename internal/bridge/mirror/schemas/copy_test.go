package schemas

import (
	"encoding/json"
	"errors"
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

// A registry that was restored gives its ids and version numbers out again.
func TestRestoredRegistry(t *testing.T) {
	const a, b, c = `{"type":"fixed","name":"A","size":1}`, `{"type":"fixed","name":"B","size":1}`, `{"type":"fixed","name":"C","size":1}`
	into := brokertest.Running(t).Registry.Tenant("").AsMirror()
	for _, step := range []struct {
		versions []string
		want     error
	}{
		{[]string{a, b, c}, nil},
		{[]string{a, b, `{"size": 1, "name": "C", "type": "fixed"}`}, nil},
		{[]string{a}, nil},
		{[]string{a, c}, errOtherSchema},
		{[]string{a, b, `"int"`}, errOtherSchema},
	} {
		responses := map[string]any{"/subjects": []string{"s"}, "/subjects/s/versions": []int{1, 2, 3}[:len(step.versions)]}
		for i, text := range step.versions {
			responses[fmt.Sprint("/subjects/s/versions/", i+1)] = map[string]any{"id": i + 1, "schema": text}
		}
		source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if response := responses[r.URL.Path]; response != nil {
				json.NewEncoder(w).Encode(response)
			} else {
				http.NotFound(w, r)
			}
		}))
		copier, err := New(&Address{URL: source.URL}, new(http.Transport), into)
		if err != nil {
			t.Fatal(err)
		}
		if err := copier.CopyAll(t.Context()); !errors.Is(err, step.want) {
			t.Errorf("%v: got %v, want %v", step.versions, err, step.want)
		}
		copier.Close()
		source.Close()
	}
}
