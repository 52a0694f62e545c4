package diagnostics

import "regexp"

// Omitted stands in a bundle for a value that could hold a secret or a part of a message.
const Omitted = "(omitted)"

var (
	urlLogin = regexp.MustCompile(`://[^\s"]*@`)
	urlQuery = regexp.MustCompile(`(://[^\s"?]*)\?[^\s"\\]*`)
	quoted   = regexp.MustCompile(`"(\\.|[^"\\])*"?`)
	// stackWord matches the arguments in a stack trace, which are raw memory.
	stackWord = regexp.MustCompile(`0x[0-9a-f]+\??`)
)

// hideURLSecrets removes the login and the query from each URL in a text.
func hideURLSecrets(text string) string {
	return urlQuery.ReplaceAllString(urlLogin.ReplaceAllString(text, "://"+Omitted+"@"), "$1?"+Omitted)
}

// hideQuoted removes what a text quotes, which is how errors show the input that they refuse.
func hideQuoted(text string) string { return quoted.ReplaceAllString(text, Omitted) }
