package console

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// flow is the drawing of an account: one band from the messages received to each place where they went.
type flow struct {
	Received int64
	Noun     string
	Bands    []band
	// Middle is the vertical centre of the source, and Height that of the drawing, in its units.
	Middle, Height int
	Recent         []apitypes.Removal
}

// band is one destination of a flow.
type band struct {
	Label    string
	Messages int64
	// Class colours it: held, done, or lost if the messages were dropped.
	Class string
	Path  string
	Y     int
}

// The geometry of a flow. Bands are as thick as their share of flowThickness, but never invisible.
const (
	flowThickness, thinnestBand = 96.0, 1.5
	flowRow, flowGap            = 20.0, 6.0
	flowLeft, flowRight         = 150, 330
	// shownRemovals is the number of recent removals under the drawing.
	shownRemovals = 10
)

// drawFlow lays out an account of messages or records. It returns nil if there is nothing to draw.
func drawFlow(a *apitypes.Account, noun string) *flow {
	if a == nil || a.Received <= 0 {
		return nil
	}
	f := &flow{Received: a.Received, Noun: noun, Recent: a.Recent[:min(len(a.Recent), shownRemovals)]}
	f.Bands = []band{{Label: "still here", Messages: a.Held, Class: "held"}}
	if a.Acknowledged > 0 {
		f.Bands = append(f.Bands, band{Label: "acknowledged", Messages: a.Acknowledged, Class: "done"})
	}
	for _, r := range a.Removed {
		class := map[string]string{"dropped": "lost", "undeliverable": "lost", "dead_lettered": "parked"}[r.Outcome]
		f.Bands = append(f.Bands, band{Label: r.Label(), Messages: r.Messages, Class: class})
	}
	from, to := 0.0, 0.0
	for i := range f.Bands {
		b := &f.Bands[i]
		thickness := max(flowThickness*float64(b.Messages)/float64(a.Received), thinnestBand)
		row := max(thickness, flowRow)
		top := to + (row-thickness)/2
		b.Y = int(to + row/2)
		b.Path = fmt.Sprintf("M%[1]d %.1[4]fC%[2]d %.1[4]f %[2]d %.1[5]f %[3]d %.1[5]fV%.1[7]fC%[2]d %.1[7]f %[2]d %.1[6]f %[1]d %.1[6]fZ",
			flowLeft, (flowLeft+flowRight)/2, flowRight, from, top, from+thickness, top+thickness)
		from, to = from+thickness, to+row+flowGap
	}
	f.Middle, f.Height = int(from/2), int(to)
	return f
}
