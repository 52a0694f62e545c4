package peer

import (
	"bufio"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Allocated returns the objects and bytes that the nodes of a Polylog server have allocated on the heap
// so far, from their metrics. For any other server it returns zeros.
func (s *Server) Allocated() (objects, bytes int64, err error) {
	counters := map[string]*int64{"go_memstats_mallocs_total": &objects, "go_memstats_alloc_bytes_total": &bytes}
	for _, n := range s.Nodes() {
		if n.HTTP == "" {
			continue
		}
		if err := n.addCounters(counters); err != nil {
			return 0, 0, fmt.Errorf("read the metrics of %s: %w", n.Name, err)
		}
	}
	return objects, bytes, nil
}

// addCounters adds the value of each named metric to its counter.
func (s *Server) addCounters(counters map[string]*int64) error {
	response, err := (&http.Client{Timeout: 10 * time.Second}).Get("http://" + s.HTTP + "/metrics")
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	missing := len(counters)
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		name, text, _ := strings.Cut(lines.Text(), " ")
		if counter := counters[name]; counter != nil {
			value, err := strconv.ParseFloat(text, 64)
			if err != nil {
				return err
			}
			*counter += int64(value)
			missing--
		}
	}
	if missing > 0 {
		return fmt.Errorf("%d counters are missing; the status is %s", missing, response.Status)
	}
	return nil
}
