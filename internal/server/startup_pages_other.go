//go:build !linux || portable

package server

// unmapStartupPages does nothing outside Linux.
func unmapStartupPages() {}
