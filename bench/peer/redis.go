package peer

import (
	"fmt"
	"os/exec"
	"strings"
)

// StartRedis starts the redis-server that is on PATH, without snapshots. fsync is its
// setting appendfsync; "" switches the append-only file off.
func StartRedis(dir, fsync string) (*Server, error) {
	version, err := exec.Command("redis-server", "--version").Output()
	if err != nil {
		return nil, fmt.Errorf("ask redis-server for its version (apt-get install redis-server): %w", err)
	}
	addr, err := freePort()
	if err != nil {
		return nil, err
	}
	host, port, _ := strings.Cut(addr, ":")
	// A rewrite of the file runs in a child process, whose cost the next server measured would pay.
	args := []string{"redis-server", "--bind", host, "--port", port, "--dir", dir, "--save", "", "--auto-aof-rewrite-percentage", "0"}
	if fsync != "" {
		args = append(args, "--appendonly", "yes", "--appendfsync", fsync)
	}
	s, err := start("redis", dir, addr, nil, args...)
	if err != nil {
		return nil, err
	}
	s.Redis = addr
	s.Version, _, _ = strings.Cut(string(version), " sha=")
	return s, nil
}
