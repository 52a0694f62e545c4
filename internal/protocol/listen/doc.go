// Package listen is the connection handling shared by all protocols: accepting,
// connection limits, TLS, WebSocket and shutdown. A protocol passes New a function that wraps a
// socket in its own Conn.
//
// A connection is admitted before anything is read. Its goroutine then runs the TLS and WebSocket
// handshakes, if any, and Conn.Serve. Shutdown drains established connections and closes
// the rest. A Runner decides which goroutine reads a connection and runs its requests.
//
// A Shedder is the one signal with which a node that is unfit to serve sends its clients away. This
// package closes the connections, on a Gate or an HTTP server, and refuses new ones. A protocol only
// says goodbye: in Conn.Shed, or with the error that ShedCause returns for a request.
package listen
