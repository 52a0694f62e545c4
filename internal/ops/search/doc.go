// Package search finds messages by text, key or id in the objects that a user may read, and says
// what has become of each match. Package inspect scans the records.
//
// A search changes nothing. It runs in parts of bounded time and size, each of which returns the
// cursor of the next. Whatever it could not read is listed in its result.
package search
