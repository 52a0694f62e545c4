package redis

import (
	"strconv"

	"github.com/polylog-mq/polylog/internal/lib/glob"
)

var errLongPattern = "ERR the pattern is too long: it may have " + strconv.Itoa(maxPattern) + " bytes, and " +
	strconv.Itoa(maxInner) + " characters between two stars"

// compilePattern compiles a pattern that filters a reply, or returns an error reply if matching
// would take too long. PSUBSCRIBE has the hub's lower limits.
func compilePattern(text []byte) (p *glob.Pattern, refused string) {
	if len(text) > maxPattern {
		return nil, errLongPattern
	}
	p = glob.Compile(string(text))
	if p.LongestInner() > maxInner {
		return nil, errLongPattern
	}
	return p, ""
}
