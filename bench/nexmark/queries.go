package nexmark

import (
	"embed"
	"strings"
)

//go:embed polylog.sql flink.sql Control.java streams flink
var files embed.FS

// Query is a Nexmark query.
type Query struct {
	ID, Title string
	reads     [kinds]bool
	// side means that the query reads the side input.
	side bool
	// table means that a result replaces the earlier result with the same key.
	table bool
	// windowed means that results have a startTime, and may appear only after later events.
	windowed bool
}

var (
	onlyBids = [kinds]bool{bids: true}
	sellers  = [kinds]bool{persons: true, auctions: true}
)

// PassThrough is q0, which copies the bids.
var PassThrough = Query{ID: "q0", Title: "pass through", reads: onlyBids}

// Stateless lists the queries without state.
var Stateless = []Query{
	PassThrough,
	{ID: "q1", Title: "currency conversion", reads: onlyBids},
	{ID: "q2", Title: "selection", reads: onlyBids},
	{ID: "q14", Title: "calculation", reads: onlyBids},
	{ID: "q21", Title: "channel id by regular expression", reads: onlyBids},
	{ID: "q22", Title: "directories of a URL", reads: onlyBids},
}

// Stateful lists the queries with state.
var Stateful = []Query{
	{ID: "q3", Title: "join of auctions and sellers", reads: sellers},
	{ID: "q8", Title: "window join of new sellers", reads: sellers, table: true, windowed: true},
	{ID: "q13", Title: "join with a side input", reads: onlyBids, side: true},
	{ID: "q20", Title: "join of bids and auctions", reads: [kinds]bool{auctions: true, bids: true}},
	{ID: "q5", Title: "hot items, hopping window", reads: onlyBids, table: true, windowed: true},
	{ID: "q7", Title: "highest bid, tumbling window", reads: onlyBids, table: true, windowed: true},
	{ID: "q11", Title: "sessions of bidders", reads: onlyBids, table: true, windowed: true},
	{ID: "q15", Title: "distinct counts by day", reads: onlyBids, table: true},
	{ID: "q17", Title: "statistics by auction", reads: onlyBids, table: true},
	{ID: "q18", Title: "last bid", reads: onlyBids, table: true},
	{ID: "q19", Title: "top 10 bids", reads: onlyBids, table: true},
}

// script returns the statements below the line "-- name" of an SQL file.
func script(file, name string) string {
	text, _ := files.ReadFile(file) // the file is embedded
	_, rest, _ := strings.Cut(string(text), "-- "+name+"\n")
	statements, _, _ := strings.Cut(rest, "\n-- ")
	return statements
}
