package plugin

import "regexp"

// Pattern compiles the regular expression of a setting so that it matches whole names, as in Connect.
// The error is a Problem.
func Pattern(setting, expression string) (*regexp.Regexp, error) {
	_, err := regexp.Compile(expression) // wrapping could repair an expression such as a)(b
	if err != nil {
		return nil, Invalid(setting, "is not a regular expression in Go's syntax, which has no look-around and no back references")
	}
	return regexp.Compile("^(?:" + expression + ")$")
}
