package report

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// columns returns all columns in the order in which they were first added.
func (r *Report) columns() (all []string) {
	for i := range r.Lines {
		for _, c := range r.Lines[i].Columns {
			if !slices.Contains(all, c) {
				all = append(all, c)
			}
		}
	}
	return all
}

// sides returns the first column and the peers' columns. The bare server is omitted.
func (r *Report) sides() (ours string, peers []string) {
	all := slices.DeleteFunc(r.columns(), func(c string) bool { return c == r.Bare })
	if len(all) == 0 {
		return "", nil
	}
	return all[0], all[1:]
}

// page returns the report as Markdown.
func (r *Report) page(name string, plots []plot) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# %s\n\n", r.Title)
	if len(r.Partial) > 0 {
		fmt.Fprintf(&b, "**Partial run, not for publication:** `%s`.\n\n", strings.Join(r.Partial, "`, `"))
	}
	fmt.Fprintf(&b, "Measured on %s at commit %s. Method: %s. ", r.Time.Format("2006-01-02 15:04 UTC"), r.Commit, r.Options)
	b.WriteString("Figures are medians, with the lowest and highest round in parentheses. Lines without warm-up steps measure one-time events " +
		"or follow a line with the same load. Start-up and idle figures are measured once.\n\n")
	fmt.Fprintf(&b, "%s\n\n", r.Columns)
	fmt.Fprintf(&b, "Machine: %s.\n\n", r.Machine)
	r.serverTable(&b)
	r.meanTable(&b)
	r.nodeTable(&b)
	r.allocationTable(&b)
	r.summary(&b)
	for _, p := range plots {
		fmt.Fprintf(&b, "![%s](%s-%s.svg)\n\n", p.title, name, p.name)
	}
	r.details(&b)
	if len(r.Notes) > 0 {
		fmt.Fprintf(&b, "## Failed or cut short\n\n")
		for _, s := range r.Notes {
			fmt.Fprintf(&b, "- %s\n", strings.ReplaceAll(s, "\n", " "))
		}
	}
	return b.String()
}

func (r *Report) serverTable(b *strings.Builder) {
	row(b, "server", "version", "listens after, s",
		"first acknowledged record, s", "idle memory, MB", "idle CPU, %", "largest memory seen, MB")
	rule(b, 7)
	for _, c := range slices.Sorted(maps.Keys(r.Servers)) {
		s := r.Servers[c]
		idle := "-"
		if s.IdleResident > 0 {
			idle = fmt.Sprintf("%.1f", s.IdleCPU*100)
		}
		row(b, c, s.Version, figure("%.3f", s.StartSeconds), figure("%.3f", s.FirstAckSeconds),
			figure("%.0f", float64(s.IdleResident)/1e6), idle, figure("%.0f", float64(r.largest(c))/1e6))
	}
	b.WriteString("\n")
}

// largest returns the highest resident memory of a server, over all its columns.
func (r *Report) largest(server string) (most int64) {
	for i := range r.Lines {
		for column, samples := range r.Lines[i].Samples {
			for _, x := range samples {
				if column == server || strings.HasPrefix(column, server+",") {
					most = max(most, x.Resident)
				}
			}
		}
	}
	return most
}

// summary writes the table of ratios between the first column and each peer.
func (r *Report) summary(b *strings.Builder) {
	ours, peers := r.sides()
	fmt.Fprintf(b, "## Ratios\n\nThe figure of %s divided by that of each other server. For speed, higher is better; for latency and CPU time, lower is better.\n\n", ours)
	head := []string{"line"}
	for _, c := range peers {
		head = append(head, "speed, × "+c, "p50", "p99", "CPU time per byte")
	}
	row(b, append(head, "share of the machine's limit")...)
	rule(b, len(head)+1)
	for i := range r.Lines {
		l := &r.Lines[i]
		cells := []string{l.Name}
		for _, c := range peers {
			for _, f := range []func(Sample) float64{Sample.PerSecond, p50, p99, Sample.CPUPerGB} {
				cells = append(cells, spread("%.2f", l.ratios(ours, c, f)))
			}
		}
		limit := "-"
		if s := l.share(&r.Machine, ours); s > 0 {
			limit = fmt.Sprintf("%.0f %% (%s)", s*100, l.Limit)
		}
		row(b, append(cells, limit)...)
	}
	b.WriteString("\n")
}

// row writes a table row. rule writes the separator below a table's header.
func row(b *strings.Builder, cells ...string) {
	b.WriteString("| " + strings.Join(cells, " | ") + " |\n")
}

func rule(b *strings.Builder, n int) { b.WriteString(strings.Repeat("|---", n) + "|\n") }

// figure formats a value, or "-" for 0, which means not measured.
func figure(format string, v float64) string {
	if v == 0 {
		return "-"
	}
	return fmt.Sprintf(format, v)
}

// spread formats the median of the rounds' values, with their range if there are several.
func spread(format string, v []float64) string {
	median := middle(v)
	if median == 0 || len(v) == 1 {
		return figure(format, median)
	}
	return fmt.Sprintf(format+" ("+format+"–"+format+")", median, slices.Min(v), slices.Max(v))
}

// details writes the table of all figures.
func (r *Report) details(b *strings.Builder) {
	b.WriteString("## Figures\n\n")
	row(b, "line", "server", "records/s", "MB/s", "p50 ms", "p99 ms", "p99.9 ms", "CPU µs/request", "generator's µs/request",
		"CPU s/GB", "memory MB", "written/byte", "disk MB", "warm-up steps", "rounds")
	rule(b, 15)
	for i := range r.Lines {
		l := &r.Lines[i]
		for _, c := range l.Columns {
			med := func(format string, f func(Sample) float64) string { return spread(format, l.values(c, f)) }
			row(b, l.Name, c, med("%.0f", Sample.PerSecond), med("%.1f", Sample.MegabytesPerSecond),
				med("%.2f", p50), med("%.2f", p99), med("%.2f", p999), med("%.1f", Sample.CPUPerRequest),
				med("%.1f", Sample.ClientPerRequest), med("%.2f", Sample.CPUPerGB),
				med("%.0f", func(s Sample) float64 { return float64(s.Resident) / 1e6 }), med("%.2f", Sample.WrittenPerByte),
				med("%.0f", func(s Sample) float64 { return float64(s.DiskUsed) / 1e6 }),
				fmt.Sprint(len(r.Warmups[l.Name][c])), fmt.Sprint(len(l.Samples[c])))
		}
	}
	b.WriteString("\n")
}

// plots returns the plots that have data.
func (r *Report) plots() []plot {
	ours, peers := r.sides()
	speed := plot{name: "speed", title: "Speed of " + ours + " relative to the other servers", unit: "×", reference: 1}
	cpu := plot{name: "cpu", title: "CPU time per byte of " + ours + " relative to the other servers", unit: "×", reference: 1}
	latency := plot{name: "latency", title: "Latency, p50 and p99", unit: "ms"}
	cost := plot{name: "partitions", title: "CPU time per record by number of partitions", unit: "µs"}
	for i := range r.Lines {
		l := &r.Lines[i]
		var speeds, cpus, latencies, costs []bar
		for _, c := range peers {
			speeds = append(speeds, bar{series: "× " + c, value: l.ratio(ours, c, Sample.PerSecond)})
			cpus = append(cpus, bar{series: "× " + c, value: l.ratio(ours, c, Sample.CPUPerGB)})
		}
		for _, c := range l.Columns {
			latencies = append(latencies, bar{series: c + ", p50", value: l.median(c, p50)}, bar{series: c + ", p99", value: l.median(c, p99)})
			costs = append(costs, bar{series: c, value: l.median(c, Sample.CPUPerRecord)})
		}
		speed.add(l.Name, speeds...)
		cpu.add(l.Name, cpus...)
		if strings.Contains(l.Name, "one at a time") || strings.HasPrefix(l.Name, "open loop") {
			latency.add(l.Name, latencies...)
		}
		if strings.Contains(l.Name, "partitions") && strings.HasPrefix(l.Name, "produce") {
			cost.add(l.Name, costs...)
		}
	}
	return slices.DeleteFunc([]plot{speed, cpu, latency, cost}, func(p plot) bool { return len(p.groups) == 0 })
}
