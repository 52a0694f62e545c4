package redis

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"runtime"
	"slices"
	"strings"
)

// sections are the parts of INFO, in order.
var sections = []struct {
	name string
	text func(s *session) string
}{
	{"Server", infoServer},
	{"Clients", infoClients},
	{"Memory", func(*session) string {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return fmt.Sprintf("used_memory:%d\r\nused_memory_rss:%d\r\nmaxmemory:0\r\nmaxmemory_policy:noeviction\r\n", m.HeapAlloc, m.Sys)
	}},
	{"Persistence", func(s *session) string {
		return fmt.Sprintf("loading:0\r\nasync_loading:0\r\nrdb_changes_since_last_save:0\r\nrdb_bgsave_in_progress:0\r\nrdb_last_save_time:%d\r\nrdb_last_bgsave_status:ok\r\naof_enabled:1\r\naof_rewrite_in_progress:0\r\naof_last_write_status:ok\r\n", s.server.opts.Clock.Now().Unix())
	}},
	{"Stats", infoStats},
	{"Replication", func(*session) string {
		return "role:master\r\nconnected_slaves:0\r\nmaster_failover_state:no-failover\r\n"
	}},
	{"Commandstats", infoCommands},
	{"Errorstats", infoErrors},
	{"Cluster", func(*session) string { return "cluster_enabled:0\r\n" }},
	{"Keyspace", func(s *session) string {
		n, err := s.countKeys()
		if err != nil { // clients send INFO when they connect, so it must not fail
			return "keyspace_unavailable:1\r\n"
		}
		if n == 0 {
			return ""
		}
		return fmt.Sprintf("db0:keys=%d,expires=0,avg_ttl=0\r\n", n)
	}},
}

func infoServer(s *session) string {
	up := s.server.opts.Clock.Now().Sub(s.server.started)
	_, port, _ := strings.Cut(s.about.local[strings.LastIndexByte(s.about.local, ':'):], ":")
	return fmt.Sprintf("redis_version:%s\r\nredis_mode:standalone\r\nos:%s %s\r\narch_bits:64\r\nprocess_id:%d\r\ntcp_port:%s\r\nuptime_in_seconds:%d\r\nuptime_in_days:%d\r\nserver_name:%s\r\n",
		announced, runtime.GOOS, runtime.GOARCH, os.Getpid(), port, int64(up.Seconds()), int64(up.Hours()/24), s.server.opts.Software)
}

// info describes the server.
func info(s *session, args [][]byte) {
	wanted := make([]string, 0, len(args))
	for _, a := range args[1:] {
		wanted = append(wanted, fold(a))
	}
	all := len(wanted) == 0 || slices.ContainsFunc(wanted, func(w string) bool { return w == "all" || w == "default" || w == "everything" })
	var text strings.Builder
	for _, x := range sections {
		if !all && !slices.Contains(wanted, strings.ToLower(x.name)) {
			continue
		}
		if text.Len() > 0 {
			text.WriteString("\r\n")
		}
		text.WriteString("# " + x.name + "\r\n" + x.text(s))
	}
	s.Text(text.String())
}

func lastsave(s *session, _ [][]byte) { s.Int(s.server.opts.Clock.Now().Unix()) }

func timeCommand(s *session, _ [][]byte) {
	now := s.server.opts.Clock.Now().UnixMicro()
	s.Array(2)
	s.String(formatUint(uint64(now / 1e6)))
	s.String(formatUint(uint64(now % 1e6)))
}

func moduleList(s *session, _ [][]byte) { s.Array(0) }

// replicas returns how many other nodes have synced each acknowledged write: a majority minus
// one.
func (s *session) replicas() int64 { return int64(len(s.server.opts.Broker.Quorum().Voters) / 2) }

// wait answers at once: writes have waited for their replicas already.
func wait(s *session, args [][]byte) {
	_, badCount := parseBetween(args[1], math.MinInt64, math.MaxInt64, "")
	if _, badTime := parseTimeout(args[2]); !s.refused(cmp.Or(badCount, badTime)) {
		s.Int(s.replicas())
	}
}

// waitAOF implements WAITAOF. Like WAIT, it replies at once.
func waitAOF(s *session, args [][]byte) {
	_, badLocal := parseBetween(args[1], 0, 1, "ERR value is out of range, value must between 0 and 1")
	_, badCount := parseBetween(args[2], 0, math.MaxInt64, "ERR value is out of range, must be positive")
	if _, badTime := parseTimeout(args[3]); !s.refused(cmp.Or(badLocal, badCount, badTime)) {
		s.Array(2)
		s.Int(1)
		s.Int(s.replicas())
	}
}

// role replies as a master without replicas, as INFO does.
func role(s *session, _ [][]byte) {
	s.Array(3)
	s.String("master")
	s.Int(0)
	s.Array(0)
}
