// Package stompclient is a STOMP client for tests (test-only). It shares no code with the server. Frames
// are written on one line, and their headers stay escaped:
//
//	COMMAND|name:value|name:value||body
package stompclient
