// Package dashboards holds the output of 'polylog generate': Grafana dashboards (panels.go) and
// Prometheus alerting rules (alerts*.go). A test in package web checks that the server exports
// every metric that they use, and test/monitoring runs the rules in Prometheus.
package dashboards

import (
	"encoding/json"
	"fmt"
	"strings"
)

// Names returns the names of the dashboards.
func Names() (names []string) {
	for _, d := range all {
		names = append(names, d.name)
	}
	return names
}

// JSON returns a dashboard as Grafana imports and provisions it. An unknown name is an error.
func JSON(name string) ([]byte, error) {
	for _, d := range all {
		if d.name == name {
			text, err := json.MarshalIndent(d.model(), "", "  ")
			return append(text, '\n'), err
		}
	}
	return nil, fmt.Errorf("there is no dashboard %q: %s", name, strings.Join(Names(), ", "))
}

// dashboard is a Grafana dashboard: a row of single-value panels, followed by graphs in two
// columns.
type dashboard struct {
	name, title   string
	filters       []filter
	stats, graphs []panel
}

// filter is a drop-down list with the values that a label has in a metric.
type filter struct{ label, metric string }

// panel shows the result of a query. The unit is one of Grafana's.
type panel struct{ title, unit, query, legend string }

type object = map[string]any

// Sizes on Grafana's grid.
const (
	gridWidth   = 24
	statHeight  = 4
	graphHeight = 8
)

var datasource = object{"type": "prometheus", "uid": "${datasource}"}

func (d *dashboard) model() object {
	variables := []object{{"name": "datasource", "label": "Data source", "type": "datasource", "query": "prometheus"}}
	for _, f := range d.filters {
		variables = append(variables, object{
			"name": f.label, "type": "query", "datasource": datasource, "query": "label_values(" + f.metric + ", " + f.label + ")",
			"refresh": 2, "sort": 1, "multi": true, "includeAll": true, "allValue": ".*", "current": object{"text": "All", "value": "$__all"},
		})
	}
	var panels []object
	for i, p := range d.stats {
		width := gridWidth / len(d.stats)
		m := p.model(len(panels)+1, "stat", object{"x": i * width, "y": 0, "w": width, "h": statHeight})
		m["options"] = object{"colorMode": "none", "graphMode": "none", "reduceOptions": object{"calcs": []string{"lastNotNull"}}}
		panels = append(panels, m)
	}
	for i, p := range d.graphs {
		place := object{"x": i % 2 * gridWidth / 2, "y": statHeight + i/2*graphHeight, "w": gridWidth / 2, "h": graphHeight}
		panels = append(panels, p.model(len(panels)+1, "timeseries", place))
	}
	return object{
		"uid": "polylog-" + d.name, "title": "Polylog: " + d.title, "tags": []string{"polylog"}, "schemaVersion": 39,
		"time": object{"from": "now-3h", "to": "now"}, "refresh": "30s", "graphTooltip": 1,
		"links":      []object{{"type": "dashboards", "tags": []string{"polylog"}, "keepTime": true}},
		"templating": object{"list": variables}, "panels": panels,
	}
}

func (p *panel) model(id int, kind string, place object) object {
	return object{
		"id": id, "type": kind, "title": p.title, "gridPos": place, "datasource": datasource,
		"fieldConfig": object{"defaults": object{"unit": p.unit, "min": 0}, "overrides": []object{}},
		"targets":     []object{{"refId": "A", "expr": p.query, "legendFormat": p.legend}},
	}
}
