package rabbitapi

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/regex"
)

// page is one page of a list, in the format of RabbitMQ's paged responses.
type page struct {
	Filtered int `json:"filtered_count"`
	Count    int `json:"item_count"`
	Items    any `json:"items"`
	Page     int `json:"page"`
	Pages    int `json:"page_count"`
	Size     int `json:"page_size"`
	Total    int `json:"total_count"`
}

const (
	defaultPage = 100
	maxPage     = 500
)

// pageRequest holds a request's paging parameters.
type pageRequest struct {
	number, size int // both are at least 1
	fits         func(name string) bool
}

// pageRequest parses page, page_size, name and use_regex. It returns nil if no page is
// requested. If ok is false, it has written an error response. Names match case-insensitively,
// as in RabbitMQ.
func (q *request) pageRequest() (p *pageRequest, ok bool) {
	form := q.r.URL.Query()
	invalid := func(what, reason string) (*pageRequest, bool) {
		fail(q.w, http.StatusBadRequest, what, reason)
		return nil, false
	}
	p = &pageRequest{size: defaultPage}
	size := "undefined"
	for _, field := range []struct {
		name string
		to   *int
	}{{"page", &p.number}, {"page_size", &p.size}} {
		if !form.Has(field.name) {
			continue
		}
		n, err := strconv.Atoi(form.Get(field.name))
		if err != nil {
			return invalid("bad_request", "Pagination parameters are invalid")
		}
		*field.to = n
		if field.name == "page_size" {
			size = strconv.Itoa(n)
		}
	}
	if !form.Has("page") {
		return nil, true
	}
	if p.number < 1 || p.size < 1 || p.size > maxPage {
		return invalid("invalid_pagination_parameters", "Invalid pagination parameters: page number "+strconv.Itoa(p.number)+", page size "+size)
	}
	name := form.Get("name")
	if form.Get("use_regex") == "true" {
		re, err := regex.Compile("(?i)" + name)
		if err != nil {
			return invalid("bad_request", "Pagination parameters are invalid")
		}
		p.fits = re.Match
	} else {
		name = strings.ToLower(name)
		p.fits = func(s string) bool { return strings.Contains(strings.ToLower(s), name) }
	}
	return p, true
}

// listing is a list whose items are built lazily, since a page may show only 100 of 100,000
// queues. Items of type T are built from keys of type K.
type listing[K, T any] struct {
	all  []K
	name func(K) string // for the name filter
	// listing.column returns the given field of every item without building the items. ok is
	// false if the field needs the full items. If listing.column is nil, every field needs the
	// full items.
	column func(path string, all []K) (values []any, ok bool)
	make   func([]K) []T // builds the items for the keys, in order
}

// answer responds with the whole list, or with the requested page of the matching items.
func (l *listing[K, T]) answer(q *request) {
	want, ok := q.pageRequest()
	if !ok {
		return
	}
	total := len(l.all)
	if want != nil {
		l.all = slices.DeleteFunc(l.all, func(k K) bool { return !want.fits(l.name(k)) })
	}
	if err := l.arrange(q); err != nil {
		fail(q.w, http.StatusInternalServerError, "internal_server_error", err.Error())
		return
	}
	if want == nil {
		q.answer(l.make(l.all))
		return
	}
	found := len(l.all)
	p := page{Total: total, Filtered: found, Page: want.number, Size: want.size, Pages: (found + want.size - 1) / want.size}
	// As in RabbitMQ, the page after the last full one exists, even if it is empty.
	if want.number-1 > found/want.size {
		fail(q.w, http.StatusBadRequest, "page_out_of_range",
			"Page out of range, page: "+strconv.Itoa(p.Page)+" page size: "+strconv.Itoa(p.Size)+", len: "+strconv.Itoa(found))
		return
	}
	items := l.make(l.all[(p.Page-1)*p.Size : min(p.Page*p.Size, found)])
	p.Items, p.Count = items, len(items)
	q.answer(&p)
}

// arrange stably sorts the list in the requested order.
func (l *listing[K, T]) arrange(q *request) error {
	form := q.r.URL.Query()
	if path := form.Get("sort"); path != "" {
		type keyed struct {
			k   K
			key sortKey
		}
		keys := make([]keyed, len(l.all))
		var values []any
		light := false
		if l.column != nil {
			values, light = l.column(path, l.all)
		}
		for i, k := range l.all {
			keys[i].k = k
			if light {
				keys[i].key = keyOf(values[i])
				continue
			}
			var err error
			if keys[i].key, err = l.key(k, path); err != nil {
				return err
			}
		}
		slices.SortStableFunc(keys, func(a, b keyed) int { return a.key.compare(b.key) })
		for i := range keys {
			l.all[i] = keys[i].k
		}
	}
	if form.Get("sort_reverse") == "true" {
		slices.Reverse(l.all)
	}
	return nil
}

// key builds an item to get its sort key.
func (l *listing[K, T]) key(k K, path string) (sortKey, error) {
	items := l.make([]K{k})
	if len(items) == 0 { // the object was just deleted
		return sortKey{}, nil
	}
	return fieldKey(items[0], path)
}

// column returns a field of each key. ok is false if any key lacks it.
func column[K any](all []K, field func(K) (v any, ok bool)) (values []any, ok bool) {
	values = make([]any, len(all))
	for i, k := range all {
		values[i], ok = field(k)
		if !ok {
			return nil, false
		}
	}
	return values, true
}

// list is like listing.answer for items that are already built.
func list[T any](q *request, items []T, name func(*T) string) {
	l := listing[*T, *T]{all: pointers(items), name: name, make: func(some []*T) []*T { return some }}
	l.answer(q)
}

// rows answers with a list in the order that the request asks for.
func rows[T any](q *request, items []T) {
	l := listing[*T, *T]{all: pointers(items), make: func(some []*T) []*T { return some }}
	if err := l.arrange(q); err != nil {
		fail(q.w, http.StatusInternalServerError, "internal_server_error", err.Error())
		return
	}
	q.answer(l.all)
}

func pointers[T any](items []T) []*T {
	all := make([]*T, len(items))
	for i := range items {
		all[i] = &items[i]
	}
	return all
}

// none responds with an empty list, for kinds of objects that Polylog does not have.
func (a *api) none(q *request) { q.answer([]any{}) }
