package health_test

import (
	"cmp"
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/testkit/compat"
	"github.com/polylog-mq/polylog/internal/testkit/script"
)

// TestReference compares the tables of the manual with the catalogue.
func TestReference(t *testing.T) {
	const page = "../../../docs/reference/health.md"
	var codes strings.Builder
	for _, scope := range []health.Scope{health.Broker, health.Application} {
		fmt.Fprintf(&codes, "\n## Findings of the %s\n\n| check | code | objects | severity, harm | meaning |\n|---|---|---|---|---|\n", scope)
		for _, e := range health.Catalogue {
			if e.Scope() != scope {
				continue
			}
			kinds := make([]string, len(e.Kinds))
			for i, kind := range e.Kinds {
				kinds[i] = string(kind)
			}
			rank := strings.TrimSuffix(e.Severity.String()+", "+string(e.Harm), ", ")
			fmt.Fprintf(&codes, "| %s | `%s` | %s | %s | %s |\n", cmp.Or(e.Check, "any"), e.Code, strings.Join(kinds, ", "), rank, e.Meaning)
		}
	}
	script.Section(t, page, "codes", codes.String()+"\n")

	var causes strings.Builder
	for _, c := range health.ReaderCauses {
		fmt.Fprintf(&causes, "| `%s` | %s |\n", c.Cause, c.Meaning)
	}
	script.Section(t, page, "causes", "\n| cause | evidence |\n|---|---|\n"+causes.String()+"\n")

	var rulings strings.Builder
	for _, r := range health.Rulings {
		finding := ""
		if r.Code != "" {
			finding = strings.TrimSuffix(fmt.Sprintf("`%s`, `%s`", r.Code, r.Cause), ", ``")
		}
		fmt.Fprintf(&rulings, "| %s | %s | %s |\n", r.What, r.Verdict, finding)
	}
	script.Section(t, "../../../docs/reference/health-losses.md", "verdicts",
		"\n| messages | verdict | code, cause |\n|---|---|---|\n"+rulings.String()+"\n")
}

// TestCodesStay guards the names that stored rules, scripts and alerts use.
func TestCodesStay(t *testing.T) {
	var all []string
	for _, e := range health.Catalogue {
		all = append(all, string(e.Code))
	}
	compat.Keep(t, "../../testkit/compat/health_codes.txt", all, flag.Lookup("rewrite").Value.String() == "true")
}
