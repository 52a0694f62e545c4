package cli

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// againstCluster runs a command against a server that answers with the given states in turn, and
// then repeats the last one. It returns all output, followed by the changes that were requested.
func againstCluster(t *testing.T, command string, states ...apitypes.Cluster) (transcript string, code int) {
	t.Helper()
	var mu sync.Mutex
	var changes []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if r.Method != http.MethodGet {
			changes = append(changes, r.Method+" "+r.URL.Path)
			return
		}
		if err := json.NewEncoder(w).Encode(states[0]); err != nil {
			t.Error(err)
		}
		states = states[min(1, len(states)-1):]
	}))
	var out bytes.Buffer
	app := &App{Version: "test", Out: &out, Err: &out, Environ: []string{"POLYLOG_HTTP=" + server.URL}}
	code = app.Run(t.Context(), strings.Fields("cluster "+command))
	server.Close()
	return out.String() + strings.Join(changes, "\n"), code
}

func TestCommandsFollowMoves(t *testing.T) {
	t.Parallel()
	first, fourth := apitypes.ClusterNode{ID: 1, Address: "a:7633"}, apitypes.ClusterNode{ID: 4, Address: "d:7633", State: "alive", Keeps: 2}
	leaving := fourth
	leaving.Retiring = true
	staying := apitypes.Cluster{Node: 1, Nodes: []apitypes.ClusterNode{first, fourth}}
	blocked := apitypes.Cluster{Node: 1, Nodes: []apitypes.ClusterNode{first, leaving}, Moves: []apitypes.ClusterMove{
		{Shard: 7, From: 4, Reason: "retire", State: apitypes.MoveBlocked, Why: "no room"},
		{Shard: 8, From: 4, To: 1, Reason: "retire", State: apitypes.MoveRunning, CopiedBytes: 1 << 20, Bytes: 4 << 20},
	}}
	gone := apitypes.Cluster{
		Node:   1,
		Nodes:  []apitypes.ClusterNode{first},
		Shards: []apitypes.ClusterShard{{ID: 8, Voters: []uint64{1, 2, 3}}},
	}
	busy := apitypes.Cluster{Nodes: staying.Nodes, Shards: []apitypes.ClusterShard{{}, {ID: 1, Load: &apitypes.ShardLoad{
		Written:  3 << 20,
		Read:     5 << 20,
		Commands: 777,
		Busiest:  []apitypes.PartitionLoad{{Topic: "orders", Partition: 2, Bytes: 7 << 20}, {Tenant: "shop", Topic: "q"}},
	}}}}
	starting := apitypes.Cluster{Health: apitypes.ClusterStarting}
	type states = []apitypes.Cluster
	for _, c := range []struct {
		command string
		states  states
		code    int
		want    []string
	}{
		{"retire d:7633", states{staying, blocked, gone}, command.ExitOK, []string{"2 replicas left", "blocked: shard 7: no room", "node 4 is retired", "POST /v1/cluster/nodes/4/retire"}},
		{"retire 4", states{staying, starting, staying}, command.ExitRefused, []string{"was cancelled"}},
		{"retire 4 --timeout 1s", states{staying, blocked}, command.ExitRefused, []string{"not finished after 1s"}},
		{"retire 4 --cancel", states{blocked}, command.ExitOK, []string{"node 4 stays", "DELETE /v1/cluster/nodes/4/retire"}},
		{"retire 4 --cancel", states{staying}, command.ExitOK, []string{"node 4 was not retiring"}},
		{"retire 4 3 --no-wait", states{staying}, command.ExitOK, []string{"node 3 is retired", "node 4 is retiring", "POST /v1/cluster/nodes/3,4/retire"}},
		{"retire 0", states{staying}, command.ExitUsage, []string{`"0" is not a node id`}},
		{"retire 1", states{staying}, command.ExitUsage, []string{"ask a node that stays"}},
		{"retire e:7633", states{staying}, command.ExitNotFound, []string{`no node has the id or address "e:7633"`}},
		{"retire e:7633 --ignore-missing", states{staying}, command.ExitOK, nil},
		{"retire e:7633 --ignore-missing", states{starting}, command.ExitRefused, []string{"the node is starting"}},
		{"move 8 --from 4 --to 1", states{blocked, staying, gone}, command.ExitOK, []string{"shard 8 has moved from node 4 to node 1"}},
		{"move 8 --from 4", states{gone}, command.ExitUsage, []string{"--from and --to"}},
		{"status", states{blocked}, command.ExitOK, []string{"alive,retiring", "blocked: no room", "1.0 MiB of 4.0 MiB"}},
		{"status -o wide", states{busy}, command.ExitOK, []string{"3.0 MiB", "5.0 MiB", "777", "orders/2 (7.0 MiB/s), q/0 in shop"}},
		{"safe-to-stop 4 --rack a", states{gone}, command.ExitUsage, []string{"either a node's id or --rack"}},
	} {
		transcript, code := againstCluster(t, c.command, c.states...)
		if code != c.code {
			t.Errorf("%s: exit code %d, want %d:\n%s", c.command, code, c.code, transcript)
		}
		for _, want := range c.want {
			if !strings.Contains(transcript, want) {
				t.Errorf("%s: no %q in:\n%s", c.command, want, transcript)
			}
		}
	}
}
