package productioncheck

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/cluster"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/ops/storage"
	"github.com/polylog-mq/polylog/internal/record"
)

var serviceSetup = rpc.Service[rpc.None, nodeSetup]{Name: "ops.setup", Request: rpc.Empty, Answer: rpc.JSON[nodeSetup]()}

const (
	// minOpenFiles allows about 13,000 connections, and is above the usual defaults of shells.
	minOpenFiles = 16_000
	// maxMemoryPercent is the highest memory.refuse-above that leaves room for the requests under way.
	maxMemoryPercent = 90
)

// nodeSetup is what a node tells the production check about itself. It holds no secrets.
type nodeSetup struct {
	ops.Setup
	Node uint64 `json:"node"`
	// Plaintext has the settings of the listeners that serve other machines without TLS.
	Plaintext []string `json:"plaintext"`
	// RefuseAbove is memory.refuse-above in bytes, or 0 for no limit. MemoryLow means that it is exceeded.
	RefuseAbove uint64 `json:"refuseAbove"`
	MemoryLow   bool   `json:"memoryLow"`
	NoBackup    bool   `json:"noBackup"`
	NoBackupKey bool   `json:"noBackupKey"`
	// Backup, Certificates and Clock are the messages of these health checks, or "" if they are ok.
	Backup       string `json:"backup"`
	Certificates string `json:"certificates"`
	Clock        string `json:"clock"`
}

// ServeSetup lets the other nodes of the cluster include this node in a production check.
func ServeSetup(n ops.Node) {
	serviceSetup.Handle(n.Calls(), func(rpc.None) (nodeSetup, bool) { return localSetup(n), true })
}

func localSetup(n ops.Node) nodeSetup {
	b := n.Broker()
	memory := b.Health().Memory
	s := nodeSetup{
		Setup:       n.Setup(),
		Node:        uint64(b.NodeID()),
		Plaintext:   plaintextSettings(n.Listening()),
		RefuseAbove: memory.Limit,
		MemoryLow:   memory.Low,
	}
	if code, message := ops.FirstExpiry(n.Listening(), time.Now(), apitypes.DefaultCertificateDays); code != "" {
		s.Certificates = message
	}
	if clock := cluster.DescribeClock(n); clock.Status != apitypes.StatusOK {
		s.Clock = clock.Message
	}
	status := n.Backup().Status()
	backup := storage.DescribeBackupStatus(&status)
	s.NoBackup, s.NoBackupKey = !backup.Enabled, backup.Enabled && !backup.Encrypted && !b.Gateway()
	backup.Encrypted = true // a missing key is a finding of its own
	verified := n.Operations().Findings.Get()
	s.Backup = strings.Join(append(health.MessagesOf(storage.BackupConditions(&backup, &status)),
		verified.BackupWarnings(backup.Oldest)...), "; ")
	return s
}

func plaintextSettings(listeners []ops.Listener) (settings []string) {
	for _, l := range listeners {
		if at, _ := netip.ParseAddrPort(l.Address); !l.TLS && !at.Addr().IsLoopback() { // the zero address is not loopback
			name := ".listen"
			switch {
			case l.WebSocket:
				name = ".websocket-listen"
			case l.Internal:
				name = ".internal-listen"
			}
			settings = append(settings, l.Protocol+name)
		}
	}
	return settings
}

// gatherSetups returns the setups of this node and of the others that answer, by id.
func gatherSetups(ctx context.Context, n ops.Node) []nodeSetup {
	all, _ := serviceSetup.AskAll(ctx, n.Calls(), rpc.None{}) // review.missingNodes reports every member without a setup
	all = append(all, localSetup(n))
	slices.SortFunc(all, func(a, b nodeSetup) int { return cmp.Compare(a.Node, b.Node) })
	return all
}

func (r *review) answered(id record.NodeID) bool {
	return slices.ContainsFunc(r.nodes, func(s nodeSetup) bool { return s.Node == uint64(id) })
}

// missingNodes returns a finding if some members are not in r.nodes.
func (r *review) missingNodes() []apitypes.ReviewFinding {
	var ids []uint64
	for i := range r.status.Nodes {
		if id := r.status.Nodes[i].ID; !r.answered(id) {
			ids = append(ids, uint64(id))
		}
	}
	if len(ids) == 0 {
		return nil
	}
	return []apitypes.ReviewFinding{{
		Status: apitypes.ReviewUnknown, Problem: nameNodes(ids) + " not checked: no answer", Nodes: ids,
		Advice: "run the check again when 'polylog cluster status' shows all nodes alive",
	}}
}

// nodeRule is a requirement on each node.
type nodeRule struct {
	// status is that of the rule's finding.
	status string
	// broken describes how a node breaks the rule, or returns "".
	broken func(*nodeSetup) string
	advice string
}

// apply returns one finding for all nodes that break the rule, so that a large cluster gives no longer report.
func (rule nodeRule) apply(r *review) []apitypes.ReviewFinding {
	f, differs := apitypes.ReviewFinding{Status: rule.status, Advice: rule.advice}, false
	for i := range r.nodes {
		if problem := rule.broken(&r.nodes[i]); problem != "" {
			f.Problem, f.Nodes = cmp.Or(f.Problem, problem), append(f.Nodes, r.nodes[i].Node)
			differs = differs || problem != f.Problem
		}
	}
	switch {
	case len(f.Nodes) == 0:
		return nil
	case differs:
		f.Problem = fmt.Sprintf("%s; for example at node %d: %s", nameNodes(f.Nodes), f.Nodes[0], f.Problem)
	case len(r.status.Nodes) > 1:
		f.Problem = nameNodes(f.Nodes) + ": " + f.Problem
	}
	return []apitypes.ReviewFinding{f}
}

// problemIf returns the formatted problem if the condition holds, and otherwise "".
func problemIf(condition bool, format string, args ...any) string {
	if !condition {
		return ""
	}
	return fmt.Sprintf(format, args...)
}

var loginRules = []nodeRule{{
	apitypes.ReviewFailed,
	func(s *nodeSetup) string {
		return problemIf(s.Insecure, "insecure is on, so any machine may do everything without a login")
	},
	"create users, and set insecure=false; the container image and the Helm chart turn it on",
}}

// The listeners' addresses do not matter: a sidecar can connect from a loopback address to any of them.
var loopbackRules = []nodeRule{{
	apitypes.ReviewFailed,
	func(s *nodeSetup) string {
		return problemIf(!s.RequireLogin, "clients on loopback need no login, and so neither do those behind a local TCP proxy or sidecar")
	},
	"create an administrator, and then set require-login=true",
}}

var tlsRules = []nodeRule{{
	apitypes.ReviewFailed,
	func(s *nodeSetup) string {
		return problemIf(len(s.Plaintext) > 0, "other machines are served without TLS by %s", strings.Join(s.Plaintext, ", "))
	},
	"move the clients to the protocol's tls-listen, and make its listen empty or a loopback address; " +
		"for kafka.internal-listen, set kafka.internal-tls",
}, {
	apitypes.ReviewFailed,
	func(s *nodeSetup) string { return s.Certificates },
	"replace the certificate's files; that needs no restart",
}}

var backupRules = []nodeRule{{
	apitypes.ReviewFailed,
	func(s *nodeSetup) string {
		return problemIf(s.NoBackup, "there is no backup, and replicas do not undo a deletion")
	},
	"set tier.url to a bucket, and backup.key-file, on every node",
}, {
	apitypes.ReviewFailed,
	func(s *nodeSetup) string {
		return problemIf(s.NoBackupKey, "there is no backup key, so password hashes and keys are readable in the bucket")
	},
	"create a key with 'openssl rand -hex 32', name it in backup.key-file on every node, and keep a copy outside the cluster",
}, {
	apitypes.ReviewFailed,
	func(s *nodeSetup) string { return s.Backup },
	"remove the cause that 'polylog backup status' shows at that node, and run 'polylog backup now'",
}}

var clockRules = []nodeRule{{
	apitypes.ReviewFailed,
	func(s *nodeSetup) string { return s.Clock },
	"run NTP on every node, and see 'polylog clock status'",
}}

var memoryRules = []nodeRule{{
	apitypes.ReviewFailed,
	func(s *nodeSetup) string {
		return problemIf(s.RefuseAbove == 0, "the machine's memory is unknown, so memory.refuse-above sets no limit")
	},
	"set memory.refuse-above to a size, such as 4GiB",
}, {
	apitypes.ReviewUnknown,
	func(s *nodeSetup) string {
		return problemIf(s.RefuseAbove > 0 && s.MemoryBytes == 0, "the machine's memory is unknown")
	},
	"make sure that memory.refuse-above is about 60% of it, and skip this check",
}, {
	apitypes.ReviewFailed,
	func(s *nodeSetup) string {
		return problemIf(s.MemoryBytes > 0 && float64(s.RefuseAbove) > maxMemoryPercent/100.0*float64(s.MemoryBytes),
			"memory.refuse-above is %s of %s, so the process can be killed before it refuses messages", display.Size(s.RefuseAbove), display.Size(s.MemoryBytes))
	},
	"lower memory.refuse-above; the default is 60%",
}, {
	apitypes.ReviewFailed,
	func(s *nodeSetup) string {
		return problemIf(s.MemoryLow, "more memory is in use than memory.refuse-above allows, so this node accepts no messages for its shards")
	},
	"give the node more memory, or raise memory.refuse-above",
}}

var fileRules = []nodeRule{{
	apitypes.ReviewFailed,
	func(s *nodeSetup) string {
		return problemIf(s.OpenFiles > 0 && s.OpenFiles < minOpenFiles, "only %d files may be open, and each connection takes one", s.OpenFiles)
	},
	"raise the hard limit, as with LimitNOFILE=262144 in the systemd unit, and restart the node",
}, {
	apitypes.ReviewUnknown,
	func(s *nodeSetup) string {
		return problemIf(s.OpenFiles == 0, "the system does not report its limit of open files")
	},
	"make sure that it exceeds the number of connections, and skip this check",
}}
