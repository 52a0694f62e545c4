//go:build unix && (!linux || portable)

package cache

func preferLarge([]byte) {}
