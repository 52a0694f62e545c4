//go:build !linux || portable

package mapped

import "errors"

func mapFile(int, int64) ([]byte, error) { return nil, errors.ErrUnsupported }
func unmap([]byte)                       {}
func populate([]byte) error              { return errors.ErrUnsupported }
func present([]byte) bool                { return false }
func changeTime(int) (int64, error)      { return 0, errors.ErrUnsupported }
