//go:build !linux || portable

package cache

func preferLarge([]byte) {}

func populate([]byte) bool { return false }
