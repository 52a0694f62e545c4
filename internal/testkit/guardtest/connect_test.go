package guardtest

import (
	"regexp"
	"strings"
)

var connectProtocol = protocol{
	name: "connect", auditedAs: "http", operations: connectOperations, answer: httpAnswer,
	refusal: httpProtocol.refusal, open: regexp.MustCompile(`^GET /health$`),
}

// connectOperations returns each route of Kafka Connect's API. No request names an address.
func connectOperations(n *node, user string) (all []operation) {
	login := basic(user, password)
	for _, pattern := range n.promised("connect") {
		route := wildcard.ReplaceAllString(pattern, "0")
		op := operation{
			name:       route,
			plain:      httpRequest(route, login, "{}"),
			unfinished: []byte(route + " HTTP/1.1\r\n" + login),
			oversized: map[string][]byte{
				"names": httpRequest(wildcard.ReplaceAllString(pattern, strings.Repeat("x", longText/5)), login, "{}"),
			},
		}
		if strings.HasPrefix(route, "P") { // PATCH, POST and PUT
			op.unfinished = unfinished(httpRequest(route, login, "{"))
			op.oversized["offsets"] = httpRequest(route, login, `{"offsets":[`+strings.Repeat("{},", longList)+"{}]}")
			op.oversized["nesting"] = httpRequest(route, login, strings.Repeat(`{"config":`, longList)+"1"+strings.Repeat("}", longList))
		}
		all = append(all, op)
	}
	return all
}
