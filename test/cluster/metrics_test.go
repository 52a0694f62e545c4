package cluster

import (
	"bytes"
	"io"
	"net/http"
	"testing"

	"github.com/polylog-mq/polylog/test/sharework"
)

// TestGroupMetricsOutliveTheMajority: the surviving node still exports its last known group
// metrics, even if there is a share group.
func TestGroupMetricsOutliveTheMajority(t *testing.T) {
	t.Parallel()
	servers := three(t)
	sharework.Start(t, servers[1].Kafka()).Progress(1)
	if _, errs, code := servers[1].CLI("", "consume", "work", "--group", "readers", "-n", "1", "--timeout", "2m"); code != 0 {
		t.Fatal(errs)
	}
	servers[2].Kill()
	servers[3].Kill()
	until(t, servers[1], "leaderless", func(s *status) bool { return s.Nodes[0].Leads == 0 })
	answer, err := http.Get(servers[1].HTTP() + "/metrics/kafka")
	check(t, err)
	defer answer.Body.Close()
	page, err := io.ReadAll(answer.Body)
	if want := `kafka_consumergroup_members{consumergroup="readers"}`; err != nil || !bytes.Contains(page, []byte(want)) {
		t.Errorf("the metrics lack %s: %v", want, err)
	}
}
