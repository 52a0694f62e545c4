package metrics

import (
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/ops/healthcollector"
)

// latestFindings collects nothing. A node that does not serve has stopped judging, so it reports only its state.
func (s *scrape) latestFindings() []health.Finding {
	latest := s.node.Monitor().Latest()
	if s.node.State() != ops.Serving {
		// The check exists.
		latest, _ = healthcollector.Run(s.request.Context(), s.node, &healthcollector.Request{Request: health.Request{Checks: []string{"ready"}}})
	}
	if latest == nil {
		return nil
	}
	return latest.Findings
}

// The method findings writes findings, which have the worst first. Notes are left out, because they alert nobody.
func (w *writer) findings(all []health.Finding) {
	w.findingsBy("polylog_health_finding", "1 for each warning or critical finding of health that is not muted. Beyond 100 objects of a `code`, the object `others` counts the rest.",
		all, (*health.Finding).Alerts)
	w.findingsBy("polylog_health_muted", "The same for muted findings.", all, func(f *health.Finding) bool { return f.Mute != nil })
}

func (w *writer) findingsBy(name, help string, all []health.Finding, wanted func(*health.Finding) bool) {
	type key struct {
		code   health.Code
		object health.Object
	}
	w.family(gauge, name, help)
	seen, objects := map[key]bool{}, map[health.Code]int{}
	var rest []labels
	counts := map[labels]float64{}
	for i := range all {
		f := &all[i]
		if !wanted(f) || seen[key{f.Code, f.Object}] {
			continue
		}
		seen[key{f.Code, f.Object}] = true
		objects[f.Code]++
		if objects[f.Code] <= maxObjectsPerCode {
			w.sample(name, findingLabels(f, f.Object), 1)
			continue
		}
		l := findingLabels(f, health.Object{Kind: "others"})
		counts[l]++
		if counts[l] == 1 {
			rest = append(rest, l)
		}
	}
	for _, l := range rest {
		w.sample(name, l, counts[l])
	}
}

func findingLabels(f *health.Finding, o health.Object) labels {
	return label("code", string(f.Code), "harm", string(f.Harm), "object", o.String(), "scope", string(f.Scope),
		"severity", f.Severity.String(), "stream", o.Stream, "vhost", o.Vhost)
}
