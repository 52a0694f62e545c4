package dynamic

import (
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/script"
)

// TestManual generates the manual's table of group settings.
func TestManual(t *testing.T) {
	var text strings.Builder
	text.WriteString("\n| setting | default | values | meaning |\n|---|---|---|---|\n")
	for def := range GroupDefs() {
		var value, values string
		if def.Default != "" {
			value = "`" + def.Default + "`"
		}
		switch {
		case def.OneOf != nil:
			values = "`" + strings.Join(def.OneOf, "`, `") + "`"
		case def.Max != 0:
			values = fmt.Sprint(def.Min, " to ", def.Max)
		}
		fmt.Fprintf(&text, "| `%s` | %s | %s | %s |\n", def.Name, value, values, def.Doc)
	}
	script.Section(t, "../../../docs/reference/kafka-groups.md", "generated", text.String()+"\n")
}
