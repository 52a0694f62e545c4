package opstest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// TestLists covers what lists show of objects that are unlike their neighbours.
func TestLists(t *testing.T) { //nolint:tparallel // the steps share one node
	t.Parallel()
	n := single(t)
	for name, step := range map[string]func(*node){
		"all findings": listAllFindings, "a stream with groups": listStreamWithGroups, "a Kinesis stream": listKinesisStream,
		"internal topics": listInternalTopicsLast, "shards": listShardsWithoutLoad,
	} {
		t.Run(name, func(t *testing.T) { step(&node{t: t, Server: n.Server}) })
	}
}

func listAllFindings(n *node) {
	n.produceLines("a\nb\nc\nd\ne\nf\n", "brief")
	var want []apitypes.Finding
	for i := range 5 {
		n.cli("group", "seek", fmt.Sprint("g", i), "--topic", "brief", "--to", fmt.Sprint(i))
		want = append(want, apitypes.Finding{Message: fmt.Sprintf(`"g%d" has missed %d`, i, 6-i), Harm: apitypes.HarmLoss})
	}
	n.cli("topic", "trim", "brief", "--before", "end")
	n.reports("losses", apitypes.HarmLoss, "and 2 more")
	out, _, _ := n.tryCLI("", "check", "losses", "-o", "json")
	if !slices.EqualFunc(decoded[apitypes.Health](n, out).Checks[0].Findings, want, func(got, want apitypes.Finding) bool {
		return got.Harm == want.Harm && strings.HasPrefix(got.Message, want.Message)
	}) {
		n.t.Errorf("want the findings %v in:\n%s", want, out)
	}
	out, _, _ = n.tryCLI("", "check", "losses", "-o", "wide")
	n.contains(out, want[4].Message)
}

// rowOf returns the row of a page's table that links to the name.
func (n *node) rowOf(page, name string) string {
	n.t.Helper()
	for line := range strings.Lines(page) {
		if strings.HasPrefix(line, "<tr>") && strings.Contains(line, "name="+name+`"`) {
			return line
		}
	}
	n.t.Fatalf("no row for %s in:\n%.8000s", name, page)
	return ""
}

func listStreamWithGroups(n *node) {
	for range 5 {
		n.redisCommand("XADD", "shipments", "*", "value", "v")
	}
	for name, read := range map[string]string{"packers": "4", "auditors": "2"} {
		n.redisCommand("XGROUP", "CREATE", "shipments", name, "0")
		n.redisCommand("XREADGROUP", "GROUP", name, "c", "COUNT", read, "STREAMS", "shipments", ">")
	}
	var row string
	n.eventually("the console has sampled both groups", func() bool {
		n.Sampler().Take()
		row = n.rowOf(n.page("/queues"), "shipments")
		return strings.Contains(row, `"unacked">6<`)
	})
	n.contains(row, "2 groups", `"ready">3<`, `"consumers">2<`)
	n.inOrder(n.page("/queue", "name", "shipments"), "Read by", "auditors", "packers")
	n.contains(n.page("/find", "find", "shipments"), `"kind":"stream","name":"shipments"`)
}

func listKinesisStream(n *node) {
	n.cli("stream", "create", "clicks", "--type", "kinesis")
	n.contains(n.rowOf(n.page("/messages"), "clicks"), "<td>stream</td>")
	n.contains(n.rowOf(n.page("/topics"), "clicks"), "Kinesis stream")
	n.contains(n.page("/find", "find", "clicks"), `"kind":"stream","name":"clicks","href":"stream?name=clicks"`)
}

func listInternalTopicsLast(n *node) {
	n.cli("topic", "create", "__internal", "zebras")
	for _, list := range []string{n.cli("topic", "list"), n.page("/topics"), n.page("/find", "places", "1")} {
		n.inOrder(list, "zebras", "__internal")
	}
}

func listShardsWithoutLoad(n *node) {
	for _, list := range []string{n.cli("cluster", "status", "-o", "wide"), n.page("/cluster")} {
		n.contains(list, "measured only in a cluster")
		if strings.Contains(strings.ToLower(list), "written/s") {
			n.t.Errorf("a single node shows columns that it never fills:\n%.8000s", list)
		}
	}
}
