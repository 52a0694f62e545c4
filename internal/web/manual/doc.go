// Package manual turns the user's Markdown pages into a site and into text for a terminal, and
// searches them (ADR 101). The caller passes the pages in, so no package of the server depends
// on their text.
//
//	manual.go    loads the pages, and finds one by its name
//	page.go      cuts a page into sections, and renders it
//	links.go     points a page's links at the site
//	terms.go     cuts text and queries into search terms
//	index.go     weighs the terms of each section, and searches
//	terminal.go  prints pages and hits
//	site.go      the files of the site, which handler.go serves and `polylog manual --site` writes
//
// A page's name is its path without ".md", such as "operate/damage". A section's name adds the
// anchor that GitHub gives its heading: "operate/damage#missing-records". A table's row that
// defines a name, such as a setting, has that name as its anchor: "reference/health#DISK_FULL".
package manual
