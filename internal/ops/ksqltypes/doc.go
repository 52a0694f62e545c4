// Package ksqltypes holds the request and response bodies of the SQL API, which is ksqlDB's REST
// API. The server (web/ksql) and the command line share them. docs/reference/ksql.md describes the
// endpoints.
//
//	POST /ksql            Request       -> []Entity
//	POST /query           Request       -> an array of Element, one per line; for PRINT, lines of text
//	POST /query-stream    StreamRequest -> a StreamHeader, then an array per row
//	POST /inserts-stream  InsertTarget, then an object per row -> an InsertAck per row
//	POST /close-query     CloseQuery
//	GET  /names                         -> Names
//
// A status other than 200 comes with an Error. The API keeps no session: a client sends its
// properties and variables with every request. Fields marked "Addition" are not in ksqlDB's API.
package ksqltypes

// Prefix is the path of the API on the HTTP port. On either port, "/vhost/NAME" may precede an endpoint.
const Prefix = "/v1/sql"

// The media types.
const (
	// MediaType is that of /ksql and /query.
	MediaType = "application/vnd.ksql.v1+json"
	// Delimited is one JSON value per line.
	Delimited = "application/vnd.ksqlapi.delimited.v1"
	// Text is the media type of the answer to PRINT. If the PRINT fails midway, its last line is an
	// Error. No other line starts with "{".
	Text = "text/plain; charset=utf-8"
)

// QueryIDHeader is the response header that has the id of a SELECT or a PRINT.
const QueryIDHeader = "Polylog-Query-Id"
