// Package health decides what is a problem. The command line, the API, the console and the metrics only display its
// findings (ADR 90).
//
//	observations ─┐
//	rules ────────┼─▶ Judge ─▶ findings
//	history ◀────▶┘
//
// Observations are facts, which come from package healthcollector. The Catalogue gives each code its check, severity,
// harm and remedy, and Rulings gives each way in which messages leave an account its verdict.
// Rules are what operators expect of an object, and what they have muted. The History holds what one
// observation cannot show, such as progress.
//
// The package has no clock and does no I/O, so scripts test it.
package health
