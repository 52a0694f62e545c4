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

// weight returns the weight (RFC 9110, section 12.4.2) of the first of names that appears in
// the header, or 0 if none appears. If a name appears several times, as when Prometheus lists
// each version of a format, its highest weight applies.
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

// qualityOf returns the value of the parameter q, or 1 if q is missing or not a number.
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
