// Package client is the minimal AMQP 0-9-1 client that the server itself uses for shovels,
// federation and the management API. A connection has one channel; frames are parsed in place
// and written in batches.
//
// Only conn.go uses the socket.
package client
