// Package schemas has the operations on a vhost's schema registry that the console offers: listing
// subjects, registering a version, and encoding JSON with a topic's schemas. The registry's own API
// is in web/registry.
//
// An administrator may do everything. Other users need the rights that the registry's API asks for.
package schemas
