// Package docs holds the user's pages and their pictures, for the manual in the binary. Only
// cmd/polylog imports it, so a change of a page rebuilds no package of the server.
package docs

import "embed"

// Pages leaves out what only contributors read, such as the decision records and the formats.
//
//go:embed README.md performance.md start guide operate reference releases images
var Pages embed.FS
