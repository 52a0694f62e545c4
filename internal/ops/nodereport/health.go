package nodereport

import (
	"context"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/diagnostics"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/ops/healthcollector"
)

func (r *reporter) health(ctx context.Context, p *diagnostics.Part) error {
	ctx, cancel := context.WithTimeout(ctx, ops.HealthCheckTime)
	defer cancel()
	judged, err := healthcollector.Run(ctx, r.node, healthcollector.Everything())
	if err != nil {
		return err
	}
	report := judged.Report(nil)
	omitTexts(report.Notes)
	omitTexts(report.Muted)
	for i := range report.Checks {
		if c := &report.Checks[i]; omitTexts(c.Findings) {
			c.Message = diagnostics.Omitted
		}
	}
	p.AddJSON("health.json", report)
	return nil
}

// omitTexts removes the texts from the findings about applications, and reports whether there were any. Such a text
// can quote a record, a statement or another system's answer.
func omitTexts(findings []apitypes.Finding) (omitted bool) {
	for i := range findings {
		f := &findings[i]
		f.MutedBy = nil
		if f.Scope != string(health.Broker) {
			f.Message, f.Remedy, f.Evidence = diagnostics.Omitted, diagnostics.Omitted, nil
			omitted = true
		}
	}
	return omitted
}
