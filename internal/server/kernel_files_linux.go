//go:build !portable

package server

import "os"

// readKernelFile reads a file of /proc or /sys.
func readKernelFile(name string) ([]byte, error) { return os.ReadFile(name) }
