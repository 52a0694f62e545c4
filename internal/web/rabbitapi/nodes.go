package rabbitapi

import (
	"maps"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/store"
)

// process holds this process's resource usage.
type process struct{ files, goroutines int64 }

func processNow() process {
	opened, _ := os.ReadDir("/proc/self/fd") // exists only on Linux
	return process{int64(len(opened)), int64(runtime.NumGoroutine())}
}

// isHere reports whether the path names this node, and responds with 404 if not.
func (q *request) isHere() bool {
	here := q.r.PathValue("name") == rabbit.NodeName(q.broker)
	if !here {
		q.notFound()
	}
	return here
}

func (a *api) oneNode(q *request) {
	if q.isHere() {
		q.answer(a.describeNode(q))
	}
}

// applications returns the node's equivalent of RabbitMQ's list of Erlang applications.
func (a *api) applications() []map[string]string {
	return []map[string]string{{"name": "polylog", "description": "Polylog", "version": a.node.Version()}}
}

func (a *api) describeNode(q *request) map[string]any {
	b, age := q.broker, ageOf(q.r, nodeStats)
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	h := b.Health()
	now := a.rates.serverNumbers(b, queueTotals{}, a.rates.counts())
	past := a.rates.of("", now)
	node := map[string]any{
		"sockets_total":            listen.Clients().Limit(),
		"fd_total":                 listen.OpenFiles(),
		"proc_total":               maxProcesses,
		"net_ticktime":             0,
		"cluster_links":            []any{},
		"config_files":             []any{},
		"log_files":                []any{},
		"contexts":                 a.contexts(b),
		"auth_mechanisms":          mechanisms,
		"exchange_types":           exchangeTypes(),
		"applications":             a.applications(),
		"name":                     rabbit.NodeName(b),
		"type":                     "disc",
		"running":                  true,
		"being_drained":            false,
		"partitions":               []any{},
		"os_pid":                   strconv.Itoa(os.Getpid()),
		"uptime":                   time.Since(a.node.Started()).Milliseconds(),
		"processors":               runtime.NumCPU(),
		"run_queue":                0,
		"mem_alarm":                h.Memory.Low,
		"mem_limit":                h.Memory.Limit,
		"mem_calculation_strategy": "rss",
		"gc_num":                   m.NumGC,
		"gc_bytes_reclaimed":       m.TotalAlloc - m.HeapAlloc,
		"disk_free_alarm":          h.State >= store.DiskFull,
		"disk_free_limit":          h.FullBelow,
		"rates_mode":               "basic",
		"enabled_plugins":          []string{"rabbitmq_management"},
	}
	maps.Copy(node, past.stats(firstChurn, churnNames, now, age))
	for i, name := range nodeNames {
		node[name], node[name+"_details"] = now[firstOfNode+i], past.detail(firstOfNode+i, age)
	}
	return node
}

// memoryParts are RabbitMQ's memory categories, all of which tools expect. Those without an
// equivalent are 0.
var memoryParts = strings.Fields(`connection_readers connection_writers connection_channels connection_other
	queue_procs queue_slave_procs quorum_queue_procs quorum_queue_dlx_procs stream_queue_procs stream_queue_replica_reader_procs
	stream_queue_coordinator_procs plugins metadata_store other_proc metrics mgmt_db mnesia quorum_ets metadata_store_ets other_ets
	binary msg_index code atom other_system allocated_unused reserved_unallocated`)

// memory returns the process's memory usage by RabbitMQ's categories, and the total.
func memory() (parts map[string]uint64, held uint64) {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	parts = map[string]uint64{}
	for _, name := range memoryParts {
		parts[name] = 0
	}
	parts["binary"], parts["other_proc"] = m.HeapInuse, m.StackInuse
	parts["other_system"] = m.MSpanSys + m.MCacheSys + m.BuckHashSys + m.GCSys + m.OtherSys
	parts["allocated_unused"] = m.HeapIdle - m.HeapReleased
	return parts, m.Sys - m.HeapReleased
}

func (a *api) nodeMemory(q *request) {
	if !q.isHere() {
		return
	}
	parts, held := memory()
	all := map[string]any{
		"strategy": "rss", "total": map[string]uint64{"erlang": held, "rss": q.broker.Health().Memory.Used, "allocated": held},
	}
	for name, n := range parts {
		all[name] = n
	}
	q.answer(map[string]any{"memory": all})
}

// nodeMemoryShares is like nodeMemory, but reports percentages.
func (a *api) nodeMemoryShares(q *request) {
	if !q.isHere() {
		return
	}
	parts, held := memory()
	for name, n := range parts {
		parts[name] = (100*n + held - 1) / held // rounded up, as RabbitMQ does
	}
	parts["total"] = 100
	q.answer(map[string]any{"memory": parts})
}

// rebalance succeeds without doing anything, because Polylog balances leaders automatically.
func (a *api) rebalance(q *request) { q.done(false) }
