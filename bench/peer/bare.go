package peer

import (
	"fmt"
	"os"
)

// StartBare starts the bare server (amqp.Bare) by running the current program with -bare.
func StartBare(dir string) (*Server, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find this program: %w", err)
	}
	addr, err := freePort()
	if err != nil {
		return nil, err
	}
	s, err := start("bare", dir, addr, nil, self, "-bare", addr, "-scratch", dir)
	if err != nil {
		return nil, err
	}
	s.AMQP, s.Version = addr, "syncs, but stores nothing"
	return s, nil
}
