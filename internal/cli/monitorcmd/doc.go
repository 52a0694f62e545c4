// Package monitorcmd has the commands for monitoring and troubleshooting: health, check, message, connection,
// generate, bench and debug.
package monitorcmd
