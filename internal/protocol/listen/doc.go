// Package listen is the connection handling shared by all protocols: accepting,
// connection limits, TLS, WebSocket and shutdown. A protocol passes New a function that wraps a
// socket in its own Conn.
//
// A connection is admitted before anything is read. Its goroutine then runs the TLS and WebSocket
// handshakes, if any, and Conn.Serve. Shutdown drains established connections and closes
// the rest. A Runner decides which goroutine reads a connection and runs its requests.
package listen
