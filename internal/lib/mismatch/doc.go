// Package mismatch recognises a client that speaks another protocol than its listener, from the
// first bytes that it sends. It refuses the client in the client's own protocol, and logs what
// the client spoke and what to use instead.
//
// Only a connection's first read is examined, and only an unambiguous match is refused. Bytes
// that are unknown, or too few to tell, are left to the listener's own protocol. The client's
// bytes are never logged, because they may hold a password.
//
// A protocol that reads its socket itself passes the first read to [Screen.Refuse]. Listeners
// that crypto/tls or net/http read are wrapped with [Screen.Listener] or [Screen.HTTPS].
package mismatch
