//go:build !unix

package wal

// mapMemory falls back to the Go heap on this platform.
func mapMemory(n int) []byte { return aligned(n) }

func unmapMemory([]byte) {}
