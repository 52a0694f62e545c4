package rabbitapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
)

// TestPagesCostPages: only the items on the page are built, unless the sort field needs the
// full items.
func TestPagesCostPages(t *testing.T) {
	type item struct {
		N      int `json:"n"`
		Hidden int `json:"hidden"`
	}
	for _, c := range []struct {
		query string
		made  int
		first []int
	}{
		{"page=1&page_size=3", 3, []int{0, 1, 2}},
		{"page=4&page_size=3", 3, []int{9, 10, 11}},
		{"page=1&page_size=3&name=7", 3, []int{7, 17, 27}},
		{"page=1&page_size=3&sort=n&sort_reverse=true", 3, []int{999, 998, 997}},
		{"page=1&page_size=3&sort=hidden", 1003, []int{999, 998, 997}},
		{"sort=n", 1000, []int{0, 1, 2}},
	} {
		made := 0
		l := listing[int, item]{
			name: func(n int) string { return fmt.Sprint(n) },
			column: func(path string, all []int) ([]any, bool) {
				return column(all, func(n int) (any, bool) { return int64(n), path == "n" })
			},
			make: func(some []int) (items []item) {
				made += len(some)
				for _, n := range some {
					items = append(items, item{n, -n})
				}
				return items
			},
		}
		for n := range 1000 {
			l.all = append(l.all, n)
		}
		w := httptest.NewRecorder()
		l.answer(&request{w: w, r: httptest.NewRequest(http.MethodGet, "/?"+c.query, nil)})
		items := []item{}
		p := page{Items: &items}
		var into any = &p
		if w.Body.Bytes()[0] == '[' {
			into = &items
		}
		if err := json.Unmarshal(w.Body.Bytes(), into); err != nil {
			t.Fatalf("%s: %v in %s", c.query, err, w.Body)
		}
		var got []int
		for _, x := range items[:3] {
			got = append(got, x.N)
		}
		if made != c.made || !slices.Equal(got, c.first) {
			t.Errorf("%s: made %d, want %d; %v, want %v", c.query, made, c.made, got, c.first)
		}
	}
}
