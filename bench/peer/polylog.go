package peer

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// BuildPolylog compiles the server of this checkout, whose main module lies at
// root, into dir and returns the program's path.
func BuildPolylog(root, dir string) (string, error) {
	bin := filepath.Join(dir, "polylog")
	cmd := exec.Command("go", "build", "-trimpath", "-o", bin, "./cmd/polylog")
	cmd.Dir, cmd.Env = root, append(cmd.Environ(), "CGO_ENABLED=0", "GOWORK=off")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build polylog: %w\n%s", err, out)
	}
	return bin, nil
}

// StartPolylog starts a Polylog binary with its defaults, except for the data folder, the ports
// and the given flags.
func StartPolylog(bin, dir string, flags ...string) (*Server, error) {
	return startPolylog(bin, dir, nil, flags...)
}

func startPolylog(bin, dir string, env []string, flags ...string) (*Server, error) {
	version, err := exec.Command(bin, "version").Output()
	if err != nil {
		return nil, fmt.Errorf("ask polylog for its version: %w", err)
	}
	help, err := exec.Command(bin, "serve", "--help").Output()
	if err != nil {
		return nil, fmt.Errorf("ask polylog for its flags: %w", err)
	}
	s := &Server{Name: "polylog", Dir: dir, env: env, args: []string{bin, "serve", "--data-dir", filepath.Join(dir, "data")}}
	addrs := map[string]*string{
		"--kafka-listen": &s.Addr, "--amqp-listen": &s.AMQP, "--aws-listen": &s.AWS, "--redis-listen": &s.Redis, "--http-listen": &s.HTTP,
		"--registry-listen": new(string), "--sql-listen": new(string),
	}
	for _, flag := range listeners(string(help)) { // an older build has fewer listeners
		if addr := addrs[flag]; addr != nil {
			if *addr, err = freePort(); err != nil {
				return nil, err
			}
			s.args = append(s.args, flag, *addr)
		}
	}
	for protocol, addr := range map[string]*string{"kafka": &s.KafkaTLS, "amqp": &s.AMQPTLS} {
		if slices.Contains(flags, "--"+protocol+"-tls-cert") {
			if *addr, err = freePort(); err != nil {
				return nil, err
			}
			s.args = append(s.args, "--"+protocol+"-tls-listen", *addr)
		}
	}
	s.args = append(s.args, flags...)
	if err := s.launch(); err != nil {
		return nil, err
	}
	s.Version = strings.TrimSpace(string(version))
	return s, nil
}

// withoutCache returns a server's resident bytes without the cache that Polylog releases under
// memory pressure. If there is such a cache, the result is Polylog's own figure, up to a second
// old, because the cache and the total must be read at the same moment.
func (s *Server) withoutCache(resident int64) (int64, error) {
	if s.HTTP == "" {
		return resident, nil
	}
	var node struct {
		Memory struct{ UsedBytes, CacheBytes int64 }
	}
	if err := s.get("/v1/node", 10*time.Second, &node); err != nil {
		return 0, err
	}
	if node.Memory.CacheBytes > 0 {
		return node.Memory.UsedBytes, nil
	}
	smaps, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps", s.cmd.Process.Pid))
	if err != nil {
		return 0, fmt.Errorf("read the mappings of %s: %w", s.Name, err)
	}
	return resident - mappedBytes(string(smaps), s.Dir), nil
}

// mappedBytes returns the resident bytes of the files below dir in a process's smaps. They are page cache.
func mappedBytes(smaps, dir string) (sum int64) {
	below := false
	for line := range strings.Lines(smaps) {
		var kib int64
		if name, _, _ := strings.Cut(line, " "); !strings.HasSuffix(name, ":") {
			below = strings.Contains(line, " "+dir+"/")
		} else if _, err := fmt.Sscanf(line, "Rss: %d", &kib); below && err == nil {
			sum += kib << 10
		}
	}
	return sum
}

// get decodes the answer to a request to Polylog's HTTP API.
func (s *Server) get(path string, timeout time.Duration, into any) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.HTTP+path, http.NoBody)
	if err != nil {
		return err
	}
	answer, err := http.DefaultClient.Do(q)
	if err != nil {
		return fmt.Errorf("ask %s for %s: %w", s.Name, path, err)
	}
	defer func() { _ = answer.Body.Close() }()
	if err := json.NewDecoder(answer.Body).Decode(into); err != nil {
		return fmt.Errorf("decode the answer of %s to %s: %w", s.Name, path, err)
	}
	return nil
}

// listeners returns the listen-address flags that appear in a help text.
func listeners(help string) []string {
	flags := listenFlag.FindAllString(help, -1)
	slices.Sort(flags)
	return slices.Compact(flags)
}

var listenFlag = regexp.MustCompile(`--[a-z0-9]+-listen\b`)
