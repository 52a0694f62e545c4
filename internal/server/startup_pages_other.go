//go:build !linux

package server

// unmapStartupPages does nothing outside Linux.
func unmapStartupPages() {}
