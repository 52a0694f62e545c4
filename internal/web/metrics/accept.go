package metrics

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/common/expfmt"
)

// prefersOpenMetrics reports whether a client names OpenMetrics, with a weight that is at
// least that of the text format.
func prefersOpenMetrics(h http.Header) bool {
	q := weight(h, "Accept", expfmt.OpenMetricsType)
	return q > 0 && q >= weight(h, "Accept", "text/plain", "text/*", "*/*")
}

func acceptsGzip(h http.Header) bool { return weight(h, "Accept-Encoding", "gzip", "*") > 0 }

// weight returns the weight (RFC 9110, section 12.4.2) that a header gives to the first of
// the names that it lists, 0 if it lists none. A name that is listed several times, as
// Prometheus does for each version of a format, has the highest of its weights.
func weight(h http.Header, header string, names ...string) float64 {
	weights := slices.Repeat([]float64{-1}, len(names))
	for choice := range strings.SplitSeq(strings.ToLower(strings.Join(h.Values(header), ",")), ",") {
		name, parameters, _ := strings.Cut(choice, ";")
		if i := slices.Index(names, strings.TrimSpace(name)); i >= 0 {
			weights[i] = max(weights[i], qualityOf(parameters))
		}
	}
	for _, q := range weights {
		if q >= 0 {
			return q
		}
	}
	return 0
}

// qualityOf returns the value of the parameter q, 1 if it is missing or no number.
func qualityOf(parameters string) float64 {
	for p := range strings.SplitSeq(parameters, ";") {
		if text, ok := strings.CutPrefix(strings.TrimSpace(p), "q="); ok {
			if q, err := strconv.ParseFloat(text, 64); err == nil {
				return q
			}
		}
	}
	return 1
}
