package server

import (
	"cmp"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/sql/diskstore"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/task"
)

// assumedMemory stands for memory.refuse-above on a machine whose memory is unknown, in bytes.
const assumedMemory = 1 << 30

// newSQLMemory returns the limit that all SQL queries of the node share.
func (s *Server) newSQLMemory() *store.Memory {
	total := cmp.Or(s.memory.planned(s.memory.now().Limit), assumedMemory)
	limit, _ := s.opts.Config.SQL.Memory.Of(total) // the setting was checked when it was read
	return store.NewMemory(int64(limit))
}

// sqlFolder holds the local store of SQL state, in the data folder.
const sqlFolder = "sql"

// sqlStore is a diskstore.Store. The interface keeps Go from compiling Pebble's generic types
// again in every package that can reach a Server.
type sqlStore interface {
	task.LocalStore
	Close()
}

// prepareSQL creates what persistent queries need. It creates no file.
func (s *Server) prepareSQL() {
	s.sqlMemory = s.newSQLMemory()
	s.sqlStore = diskstore.New(s.opts.FS, s.opts.FS.PathJoin(s.opts.Config.Data.Dir, sqlFolder), s.sqlMemory.Limit()/4, s.log)
	s.sqlTasks = task.NewKind(task.Options{Broker: s.Broker(), Clock: s.opts.Clock, Logger: s.log, Memory: s.sqlMemory, Store: s.sqlStore})
}

// runSQL creates the SQL engine, which has no goroutine or timer.
func (s *Server) runSQL(jobs *job.Runtime) {
	s.sql.Store(sql.New(sql.Options{
		Broker: s.Broker(), Jobs: jobs, Tasks: s.sqlTasks, Peers: s.Calls(), Write: ops.WriteRecords,
		Clock: s.opts.Clock, Logger: s.log, Budget: s.Budget(),
		Captures: s.connectors.Load().Service,
		Memory:   s.sqlMemory, Workers: s.opts.Config.Jobs.Workers,
	}))
}

// SQL returns the SQL engine, or nil until the node has started.
func (s *Server) SQL() *sql.Engine { return s.sql.Load() }
