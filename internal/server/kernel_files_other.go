//go:build !linux || portable

package server

import "errors"

// readKernelFile fails, because only Linux has the files of /proc and /sys.
func readKernelFile(string) ([]byte, error) { return nil, errors.ErrUnsupported }
