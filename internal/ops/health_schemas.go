package ops

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/state/subject"
)

// checkSchemas warns when the schema registry has reached 80 % of one of its limits.
func checkSchemas(u subject.Usage) (status, message string) {
	if what, used, limit := u.Fullest(); used >= limit-limit/5 {
		return warning, fmt.Sprintf("the registry holds %d of at most %d %s; delete unused versions permanently", used, limit, what)
	}
	return ok, fmt.Sprintf("%d versions", u.Versions)
}
