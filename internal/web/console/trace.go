package console

import "time"

// The steps of a trace: the possible numbers of samples per point. Each step is a multiple of
// the previous step.
var (
	fastSteps = []int32{1, 2, 4, 12, 36} // ticks: 5 s to 3 min
	slowSteps = []int32{1, 4, 12}        // group samples: 15 s to 3 min
	fastTick  = tick
	slowTick  = groupTicks * tick
)

// tracePoints is the number of points in a trace: three hours at three minutes per point.
const tracePoints = 60

// trace holds the time series of one object. It starts with one point per sample, and switches
// to the next longer step whenever it is full, so five minutes and three hours take the same
// memory. A point is the mean of its samples.
type trace struct {
	slow   bool
	step   int8 // index into fastSteps or slowSteps
	looks  int32
	points []point
}

// point holds one value per series. Queues have the most series.
type point [queueNumbers]float32

func (t *trace) steps() []int32 {
	if t.slow {
		return slowSteps
	}
	return fastSteps
}

// every returns the time between two points.
func (t *trace) every() time.Duration {
	unit := fastTick
	if t.slow {
		unit = slowTick
	}
	return time.Duration(t.steps()[t.step]) * unit
}

// add adds a sample.
func (t *trace) add(values ...float32) {
	steps := t.steps()
	if n := len(t.points); n > 0 && t.looks < steps[t.step] {
		last := &t.points[n-1]
		t.looks++
		for i, v := range values {
			last[i] += (v - last[i]) / float32(t.looks)
		}
		return
	}
	if len(t.points) == tracePoints {
		if int(t.step) == len(steps)-1 {
			copy(t.points, t.points[1:])
			t.points = t.points[:tracePoints-1]
		} else {
			t.widen(int(steps[t.step+1] / steps[t.step]))
		}
	}
	var p point
	copy(p[:], values)
	t.points, t.looks = append(t.points, p), 1
}

// widen merges every n points into one.
func (t *trace) widen(n int) {
	kept := 0
	for i := 0; i < len(t.points); i += n {
		some := t.points[i:min(i+n, len(t.points))]
		mean := some[0]
		for k := range mean {
			for _, p := range some[1:] {
				mean[k] += p[k]
			}
			mean[k] /= float32(len(some))
		}
		t.points[kept] = mean
		kept++
	}
	t.points = t.points[:kept]
	t.step++
}

// values returns series i.
func (t *trace) values(i int) []float32 {
	if t == nil {
		return nil
	}
	out := make([]float32, len(t.points))
	for n, p := range t.points {
		out[n] = p[i]
	}
	return out
}

// last returns the latest point of series i, which may be the mean of several samples.
func (t *trace) last(i int) float32 {
	if t == nil || len(t.points) == 0 {
		return 0
	}
	return t.points[len(t.points)-1][i]
}

// chart is the data of a graph, as chart.js takes it.
type chart struct {
	Unit   string      `json:"unit"`
	End    int64       `json:"end"`  // s since the Unix epoch
	Step   float64     `json:"step"` // s
	Series []line      `json:"series"`
	Events []happening `json:"events,omitempty"`
	Bars   int         `json:"bars,omitempty"`
	Height int         `json:"height,omitempty"`
}

type line struct {
	Name   string    `json:"name"`
	Values []float32 `json:"values"`
}

type happening struct {
	At   int64  `json:"at"`
	Text string `json:"text"`
}

// chart returns a chart of the named series; an empty name skips a series. It returns nil with
// fewer than two points.
func (t *trace) chart(unit string, names ...string) *chart {
	if t == nil || len(t.points) < 2 {
		return nil
	}
	c := &chart{Unit: unit, End: time.Now().Unix() / int64(tick.Seconds()) * int64(tick.Seconds()), Step: t.every().Seconds()}
	for i, name := range names {
		if name != "" {
			c.Series = append(c.Series, line{name, t.values(i)})
		}
	}
	return c
}

// bars makes c a bar chart. Short series are padded to half a full trace, so that a few bars do
// not fill the width. A height of 0 is the default.
func (c *chart) bars(height int) {
	c.Bars, c.Height = 1, height
	for i := range c.Series {
		if v := c.Series[i].Values; len(v) < tracePoints/2 {
			c.Series[i].Values = append(make([]float32, tracePoints/2-len(v)), v...)
		}
	}
}
