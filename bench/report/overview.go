package report

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
)

// Pick selects one ratio of a published report for the overview.
type Pick struct {
	Label        string // shown in the plot
	Report, Line string // base name of the report's files, and the name of the line
	Peer         string // the column that Polylog is compared with
	PeerSyncs    bool   // the peer syncs before it acknowledges, as Polylog does
}

// Overview returns an SVG plot of Polylog's speed relative to the picked peers, from the reports in
// dir. It fails if a report has no figure for a pick.
func Overview(dir string, picks []Pick) (string, error) {
	p := plot{title: "Speed of Polylog relative to other servers: median, and range of the rounds", unit: "×", reference: 1}
	for _, pick := range picks {
		ratios, err := pick.ratios(dir)
		if err != nil {
			return "", err
		}
		b := bar{series: "the other server does not sync", value: middle(ratios), lowest: ratios[0], highest: ratios[len(ratios)-1]}
		if pick.PeerSyncs {
			b.series = "both sync"
		}
		p.add(pick.Label, b)
	}
	return p.svg(), nil
}

// ratios returns the pick's ratio in each round.
func (p Pick) ratios(dir string) ([]float64, error) {
	text, err := os.ReadFile(filepath.Join(dir, p.Report+".json"))
	if err != nil {
		return nil, fmt.Errorf("read a report: %w", err)
	}
	var r Report
	if err := json.Unmarshal(text, &r); err != nil {
		return nil, fmt.Errorf("decode the report %s: %w", p.Report, err)
	}
	ours, _ := r.sides()
	ratios := r.line(p.Line).ratios(ours, p.Peer, Sample.PerSecond)
	if len(ratios) == 0 {
		return nil, fmt.Errorf("the report %s has no figures of %s for the line %q", p.Report, p.Peer, p.Line)
	}
	return ratios, nil
}
