package function

// defineRewritten describes the functions of PostgreSQL that package expr rewrites into calls of other functions.
// No plan contains them.
func defineRewritten(r *registry) {
	describe := func(name, description string, signatures ...string) {
		f := r.define(name, description)
		f.Rewritten = true
		for _, s := range signatures {
			f.add(s, Signature{})
		}
	}
	r.category = "Text and bytes"
	describe("LOWER", "The same as LCASE.", "text STRING -> STRING")
	describe("UPPER", "The text in upper case. Unlike UCASE, it keeps ß.", "text STRING -> STRING")
	describe("LENGTH", "The number of characters or bytes.", "value STRING -> INT", "value BYTES -> INT")
	r.category = timeCategory
	describe("DATE_TRUNC", "The start of the 'year', 'quarter', 'month', 'week', 'day', 'hour', 'minute' or 'second', in UTC. Weeks start on Monday.",
		"field STRING; time TIMESTAMP -> TIMESTAMP", "field STRING; time DATE -> TIMESTAMP")
	describe("EXTRACT", "Also written `EXTRACT(field FROM time)`. The year, quarter, month, week (ISO 8601), day, doy, dow (Sunday is 0), "+
		"isodow (Sunday is 7), hour, minute, second or epoch (seconds since 1970), in UTC.",
		"field STRING; time TIMESTAMP -> DECIMAL", "field STRING; time DATE -> DECIMAL")
	describe("DATE_PART", "As EXTRACT, but a DOUBLE.", "field STRING; time TIMESTAMP -> DOUBLE", "field STRING; time DATE -> DOUBLE")
}
