package s3sink

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
)

// spool is a growing sequence of bytes whose beginning may be in a temporary file. That file is open
// only during a call or a read, since a task can have many spools.
type spool struct {
	dir string
	// path is empty until the first spill.
	path   string
	size   int64
	buffer []byte
}

// Write implements io.Writer, and spills a large buffer.
func (s *spool) Write(p []byte) (int, error) {
	s.append(p)
	if len(s.buffer) < maxBufferedBytes {
		return len(p), nil
	}
	return len(p), s.spill()
}

func (s *spool) append(p []byte) { s.buffer, s.size = append(s.buffer, p...), s.size+int64(len(p)) }

// spill moves the buffer to the file.
func (s *spool) spill() (err error) {
	if len(s.buffer) == 0 {
		return nil
	}
	var f *os.File
	if s.path == "" {
		f, err = os.CreateTemp(s.dir, "s3-*")
	} else {
		f, err = os.OpenFile(s.path, os.O_WRONLY|os.O_APPEND, 0)
	}
	if err == nil {
		s.path = f.Name()
		_, err = f.Write(s.buffer)
		err = errors.Join(err, f.Close())
	}
	s.buffer = nil
	if err != nil {
		return fmt.Errorf("keeping a file until its upload: %w", err)
	}
	return nil
}

// read calls use with the whole content.
func (s *spool) read(use func(*io.SectionReader) error) error {
	if s.path == "" {
		return use(io.NewSectionReader(bytes.NewReader(s.buffer), 0, s.size))
	}
	if err := s.spill(); err != nil {
		return err
	}
	f, err := os.Open(s.path)
	if err != nil {
		return fmt.Errorf("reading a file for its upload: %w", err)
	}
	defer f.Close()
	return use(io.NewSectionReader(f, 0, s.size))
}

func (s *spool) discard() {
	if s.path != "" {
		_ = os.Remove(s.path) // the folder is emptied when the node starts
	}
}
