package peer

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
)

// FindRedisBenchmark returns the path of redis-benchmark: the one beside the given redis-server,
// or else the one on PATH.
func FindRedisBenchmark(server string) (string, error) {
	program := "redis-benchmark"
	server, errServer := find(server, "redis-server")
	if path, err := exec.LookPath(filepath.Join(filepath.Dir(server), program)); errServer == nil && err == nil {
		return path, nil
	}
	if err := need("redis-tools", program); err != nil {
		return "", errors.Join(errServer, err)
	}
	return program, nil
}

// StartRedis starts redis-server, given as a path or as a name on PATH, without snapshots. fsync
// is the value of appendfsync; "" turns the append-only file off.
func StartRedis(program, dir, fsync string) (*Server, error) {
	program, err := find(program, "redis-server")
	if err != nil {
		return nil, err
	}
	version, err := exec.Command(program, "--version").Output()
	if err != nil {
		return nil, fmt.Errorf("ask %s for its version: %w", program, err)
	}
	addr, err := freePort()
	if err != nil {
		return nil, err
	}
	host, port, _ := strings.Cut(addr, ":")
	// AOF rewrites are off: they run in a child process, which would slow down the next
	// server's measurement.
	args := []string{program, "--bind", host, "--port", port, "--dir", dir, "--save", "", "--auto-aof-rewrite-percentage", "0"}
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
