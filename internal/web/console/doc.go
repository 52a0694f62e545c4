// Package console is the web console: pages rendered on the server with html/template, and a
// few ES modules for convenience. It has no build step and loads nothing from other hosts.
//
//	routes.go      every page and action, with the permission that it needs
//	request.go     authentication, authorization and request parameters
//	frame.go       the common layout: navigation, alarms, live updates
//	findings.go    the findings of package health, as pages show them
//	help.go        the links to the manual
//	history.go     the statistics of the last three hours, in bounded memory
//	other files    one per page (queues.go) or action (redrive.go)
//
// The console reads and changes the broker's state only through package ops and its sub-packages.
// It does not decide what is a problem: package health does.
//
// All links are relative, so the console also works under a proxy's path prefix. A view's state
// is in its URL, so it can be shared. Reading works without JavaScript. User-supplied text is
// escaped only by html/template: no code here builds HTML from strings.
package console
