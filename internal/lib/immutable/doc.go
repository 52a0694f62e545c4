// Package immutable provides persistent collections: an update returns a new collection
// that shares most of its structure with the old one. A state machine can thus hand a
// snapshot to any goroutine without copying it.
//
// All collections are safe for concurrent reads.
//
// Updates are functions, not methods, to keep builds short. Go compiles all methods of a generic
// type again in every package that can reach an instance of it, even through unexported fields,
// and every package above the broker reaches dozens of these collections.
package immutable
