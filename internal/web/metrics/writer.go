package metrics

import (
	"bufio"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// writer streams the text exposition format. Prometheus' client library builds, checks
// and sorts an object per series first, which is too slow for pages of 100,000 series
// (docs/adr/0032-monitoring.md). The caller writes each family once, with distinct labels.
// Errors of writing are ignored: they mean that the client has gone.
type writer struct {
	out         *bufio.Writer
	openMetrics bool
}

// kind is the type of a family.
type kind string

const (
	gauge     kind = "gauge"
	counter   kind = "counter"
	histogram kind = "histogram"
	// untyped is for other products' metric names that break the naming rules of their real
	// type.
	untyped kind = "untyped"
)

// labels are encoded, without braces: a="b",c="d".
type labels string

var labelEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// label encodes pairs of name and value. A value that is not UTF-8, such as a binary Redis key,
// is written as a Go string literal, because Prometheus would otherwise reject the whole page.
func label(pairs ...string) labels {
	b := make([]byte, 0, 128)
	for pair := range slices.Chunk(pairs, 2) {
		value := pair[1]
		if !utf8.ValidString(value) {
			value = strconv.Quote(value)
		}
		b = append(append(append(b, pair[0]...), `="`...), labelEscapes.Replace(value)...)
		b = append(b, `",`...)
	}
	return labels(b[:max(len(b)-1, 0)])
}

// family writes the HELP and TYPE lines that start a metric family.
func (w *writer) family(k kind, name, help string) {
	switch {
	case w.openMetrics && k == counter:
		name = strings.TrimSuffix(name, "_total")
	case w.openMetrics && k == untyped:
		k = "unknown"
	}
	fmt.Fprintf(w.out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, k)
}

// sample writes one series of the current family.
func (w *writer) sample(name string, l labels, v float64) {
	b := append(w.out.AvailableBuffer(), name...)
	if l != "" {
		b = append(append(append(b, '{'), l...), '}')
	}
	b = append(b, ' ')
	if v == float64(int64(v)) {
		b = strconv.AppendInt(b, int64(v), 10)
	} else {
		b = strconv.AppendFloat(b, v, 'g', -1, 64)
	}
	_, _ = w.out.Write(append(b, '\n'))
}

// The method one writes a family that has a single series. The labels are given as pairs of
// name and value.
func (w *writer) one(k kind, name, help string, v float64, pairs ...string) {
	w.family(k, name, help)
	w.sample(name, label(pairs...), v)
}

// The method by writes a family that has one label, with a series for each value of that label.
func (w *writer) by(k kind, name, help, key string, values map[string]float64) {
	w.family(k, name, help)
	for _, value := range slices.Sorted(maps.Keys(values)) {
		w.sample(name, label(key, value), values[value])
	}
}

// buckets writes one series of the current histogram family. The map argument holds the
// cumulative count for each upper bound.
func (w *writer) buckets(name string, count uint64, sum float64, below map[float64]uint64, pairs ...string) {
	bucket := func(bound string, n uint64) {
		w.sample(name+"_bucket", label(append(slices.Clip(pairs), "le", bound)...), float64(n))
	}
	for _, bound := range slices.Sorted(maps.Keys(below)) {
		text := strconv.FormatFloat(bound, 'g', -1, 64)
		if w.openMetrics && !strings.ContainsAny(text, ".e") {
			text += ".0" // the canonical form, which RabbitMQ's dashboard matches
		}
		bucket(text, below[bound])
	}
	bucket("+Inf", count)
	w.sample(name+"_sum", label(pairs...), sum)
	w.sample(name+"_count", label(pairs...), float64(count))
}

// end finishes the page.
func (w *writer) end() {
	if w.openMetrics {
		fmt.Fprintln(w.out, "# EOF")
	}
	_ = w.out.Flush()
}

// table writes metric families that have one series per object in rows. Each object's labels
// are encoded once and reused for all families.
type table[T any] struct {
	w      *writer
	rows   []T
	labels []labels
}

func newTable[T any](s *scrape, rows []T, labelsOf func(T) labels) table[T] {
	t := table[T]{&s.writer, rows, make([]labels, len(rows))}
	for i, row := range rows {
		t.labels[i] = labelsOf(row)
	}
	return t
}

// floats writes a family.
func (t table[T]) floats(k kind, name, help string, value func(T) float64) {
	t.w.family(k, name, help)
	for i, row := range t.rows {
		t.w.sample(name, t.labels[i], value(row))
	}
}

// ints writes a family of whole numbers.
func (t table[T]) ints(k kind, name, help string, value func(T) int64) {
	t.floats(k, name, help, func(row T) float64 { return float64(value(row)) })
}

func truth(is bool) float64 {
	if is {
		return 1
	}
	return 0
}
