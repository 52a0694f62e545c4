// Package reach finds the indirect ways in which a user can read or write an object's messages.
// It only reports: no request is ever allowed or refused because of it.
//
// A Graph has an edge for each route of every vhost, in the direction in which messages move:
//
//	exchange events --binding--> queue secrets --shovel--> queue archive
//
// A user can write to an object if it may write to anything before it, and can read an object's
// messages if it may read anything after it. Routing keys, filters and pauses are ignored, so a
// listed path may carry no message, but no message takes a route that is not listed.
package reach
