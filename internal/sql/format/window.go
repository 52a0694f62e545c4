package format

import (
	"encoding/binary"
	"errors"
)

var errNoWindow = errors.New("the key is too short to end with a window")

// CutWindow splits a record's key into the key proper and its window's bounds in ms. If s has no
// window or the key is nil, it returns the key whole.
func (s *Spec) CutWindow(data []byte) (key []byte, start, end int64, err error) {
	if s.Window == "" || data == nil {
		return data, 0, 0, nil
	}
	size := len(data) - 8
	if s.Window == Session {
		size -= 8
	}
	if size < 0 {
		return nil, 0, 0, errNoWindow
	}
	start = int64(binary.BigEndian.Uint64(data[len(data)-8:]))
	if s.Window == Session {
		return data[:size], start, int64(binary.BigEndian.Uint64(data[size:])), nil
	}
	return data[:size], start, start + s.WindowSize, nil
}

// AppendWindow appends a window's bounds to an encoded key: the start, or for a session the end
// and then the start. If s has no window, it appends nothing.
func (s *Spec) AppendWindow(key []byte, start, end int64) []byte {
	if s.Window == Session {
		key = binary.BigEndian.AppendUint64(key, uint64(end))
	}
	if s.Window != "" {
		key = binary.BigEndian.AppendUint64(key, uint64(start))
	}
	return key
}
