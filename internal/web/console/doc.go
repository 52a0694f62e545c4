// Package console is what people see of the server in a browser: pages that are
// rendered here, from html/template, and a few ES modules that save steps. Nothing is
// built beforehand and no other host is asked for anything.
//
//	routes.go      every page and action, with the permission that it needs
//	request.go     who asks, and for what
//	frame.go       what all pages have: navigation, alarms, live updates
//	history.go     the numbers of the last three hours, in bounded memory
//	one file each  for what a page shows (queues.go) and does (redrive.go)
//
// Every link and address is relative, so that the console also works below a path of a
// proxy. What a view shows is in its address: it can be sent to somebody else. Reading
// works without scripts. Text of users is escaped by html/template alone: nothing here
// makes HTML from strings.
package console
