package redis

import "github.com/polylog-mq/polylog/internal/state/access"

// command is a row of the table of commands.
type command struct {
	name string
	// arity is the number of arguments, including the command name; -n means at least n.
	arity int
	// run executes the command and writes its reply. args alias the connection's buffer.
	run func(s *session, args [][]byte)
	// onSet parses a command for a sorted set. Its run is runOnSet.
	onSet setParser
	// c.keys locates the key arguments. c.needs is the permission required on each key's topic,
	// and c.cluster is the permission required on the cluster. If neither permission is set,
	// any admitted client may run the command.
	keys    keys
	needs   access.Action
	cluster access.Action
	// c.onChannels is the permission required on each channel that the command names.
	onChannels access.Action
	// groupArg is the index of the argument that names a consumer group, 0 for none.
	groupArg int
	flags    flags
	group    string // command group in Redis' documentation
	since    string // Redis version that introduced it
	summary  string
	subs     []command // subcommands; run is nil if there are any

	full  string // name including the parent command: client|id
	stats *commandStats
}

// keys locates a command's key arguments by a first index, a last index and a step; a negative
// index counts from the end. If the function keys.of is set, that function finds the keys
// instead.
type keys struct {
	first, last, step int
	of                func(args [][]byte) [][]byte
}

var (
	oneKey  = keys{first: 1, last: 1, step: 1}
	subKey  = keys{first: 2, last: 2, step: 1}
	allKeys = keys{first: 1, last: -1, step: 1}
)

// flags say how a command is treated.
type flags uint16

const (
	write flags = 1 << iota
	readonly
	fast
	blocking
	admin
	movable // key positions depend on the arguments
	// prompt marks commands that run without waiting for the pipeline's earlier writes. Such a
	// command either does not depend on those writes, or waits for them itself.
	prompt
	// The flag overriding marks commands that have the flag prompt and would undo the effect of
	// later commands if they were applied late.
	overriding
	// immediate commands run at once after MULTI instead of being queued.
	immediate
	// anybody marks commands that are allowed before authentication.
	anybody
	// The flag keyspace marks commands that look at all keys.
	keyspace
	// pollable marks commands that the poller may start. They call leavePoller before any step
	// that can block.
	pollable
	// whileSubscribed marks commands that a RESP2 client may send while it has subscriptions.
	whileSubscribed
)

func (c *command) has(f flags) bool { return c.flags&f != 0 }

// keysOf returns the keys among the arguments.
func (c *command) keysOf(args [][]byte) (list [][]byte) {
	if c.keys.of != nil {
		return c.keys.of(args)
	}
	if c.keys.step == 0 {
		return nil
	}
	last := c.keys.last
	if last < 0 {
		last += len(args)
	}
	if c.keys.first == last && last < len(args) {
		return args[last : last+1]
	}
	for i := c.keys.first; i <= last && i < len(args); i += c.keys.step {
		list = append(list, args[i])
	}
	return list
}

// commands lists all commands by group.
var commands = [...][]command{
	streamCommands, stringCommands, sortedSetCommands, genericCommands,
	pubsubCommands, transactionCommands, connectionCommands, serverCommands,
}

var streamCommands = []command{
	{name: "xack", arity: -4, run: xack, keys: oneKey, groupArg: 2, needs: access.Consume, flags: write | fast | prompt | pollable, group: "stream", since: "5.0.0", summary: "Acknowledges entries."},
	{name: "xackdel", arity: -6, run: xackdel, keys: oneKey, groupArg: 2, needs: access.Delete, flags: write | fast | prompt, group: "stream", since: "8.2.0", summary: "Acknowledges entries and deletes them."},
	{name: "xadd", arity: -5, run: xadd, keys: oneKey, needs: access.Produce, flags: write | fast | prompt | pollable, group: "stream", since: "5.0.0", summary: "Appends an entry to a stream, and creates it if need be."},
	{name: "xautoclaim", arity: -6, run: xautoclaim, keys: oneKey, groupArg: 2, needs: access.Consume, flags: write | fast, group: "stream", since: "6.2.0", summary: "Gives a consumer what others of its group have had for too long."},
	{name: "xcfgset", arity: -2, run: xcfgset, keys: oneKey, needs: access.Alter, flags: write | fast, group: "stream", since: "8.6.0", summary: "Sets how long a stream remembers the messages of idempotent producers, and how many."},
	{name: "xclaim", arity: -6, run: xclaim, keys: oneKey, groupArg: 2, needs: access.Consume, flags: write | fast, group: "stream", since: "5.0.0", summary: "Gives a consumer entries that others of its group have."},
	{name: "xdel", arity: -3, run: xdel, keys: oneKey, needs: access.Delete, flags: write | fast | prompt, group: "stream", since: "5.0.0", summary: "Deletes entries by their ids."},
	{name: "xdelex", arity: -5, run: xdelex, keys: oneKey, needs: access.Delete, flags: write | fast | prompt, group: "stream", since: "8.2.0", summary: "Deletes entries, with or without regard to the groups that need them."},
	{name: "xgroup", arity: -2, group: "stream", since: "5.0.0", summary: "Makes and changes groups.", subs: []command{
		{name: "create", arity: -5, run: xgroupCreate, keys: subKey, groupArg: 3, needs: access.Consume, flags: write, group: "stream", since: "5.0.0", summary: "Makes a group, and the stream if that is asked for."},
		{name: "createconsumer", arity: 5, run: xgroupCreateConsumer, keys: subKey, groupArg: 3, needs: access.Consume, flags: write, group: "stream", since: "6.2.0", summary: "Makes a consumer known to a group."},
		{name: "delconsumer", arity: 5, run: xgroupDelConsumer, keys: subKey, groupArg: 3, needs: access.Consume, flags: write, group: "stream", since: "5.0.0", summary: "Ends a consumer with what it has."},
		{name: "destroy", arity: 4, run: xgroupDestroy, keys: subKey, groupArg: 3, needs: access.Consume, flags: write, group: "stream", since: "5.0.0", summary: "Ends a group."},
		{name: "setid", arity: -5, run: xgroupSetID, keys: subKey, groupArg: 3, needs: access.Consume, flags: write, group: "stream", since: "5.0.0", summary: "Sets where a group reads on."},
	}},
	{name: "xidmprecord", arity: 5, run: xidmprecord, keys: oneKey, needs: access.Produce, flags: write | fast, group: "stream", since: "8.8.0", summary: "Notes which message of an idempotent producer an entry is."},
	{name: "xinfo", arity: -2, group: "stream", since: "5.0.0", summary: "Describes a stream.", subs: []command{
		{name: "consumers", arity: 4, run: xinfoConsumers, keys: subKey, groupArg: 3, needs: access.Describe, flags: readonly, group: "stream", since: "5.0.0", summary: "Describes the consumers of a group."},
		{name: "groups", arity: 3, run: xinfoGroups, keys: subKey, needs: access.Describe, flags: readonly, group: "stream", since: "5.0.0", summary: "Describes the groups of a stream."},
		{name: "stream", arity: -3, run: xinfoStream, keys: subKey, needs: access.Consume, flags: readonly, group: "stream", since: "5.0.0", summary: "Describes a stream."},
	}},
	{name: "xlen", arity: 2, run: xlen, keys: oneKey, needs: access.Describe, flags: readonly | fast, group: "stream", since: "5.0.0", summary: "Counts the entries of a stream."},
	{name: "xnack", arity: -7, run: xnack, keys: oneKey, groupArg: 2, needs: access.Consume, flags: write | fast | prompt, group: "stream", since: "8.8.0", summary: "Gives entries back to their group, to be claimed at once."},
	{name: "xpending", arity: -3, run: xpending, keys: oneKey, groupArg: 2, needs: access.Consume, flags: readonly, group: "stream", since: "5.0.0", summary: "Tells what a group's consumers have not acknowledged."},
	{name: "xrange", arity: -4, run: xrange, keys: oneKey, needs: access.Consume, flags: readonly, group: "stream", since: "5.0.0", summary: "Reads the entries from one id to another."},
	{name: "xread", arity: -4, run: xread, keys: keys{of: keysOfRead}, needs: access.Consume, flags: readonly | blocking | movable, group: "stream", since: "5.0.0", summary: "Reads the entries of streams after given ids, and waits for them if there are none."},
	{name: "xreadgroup", arity: -7, run: xreadgroup, keys: keys{of: keysOfRead}, needs: access.Consume, flags: write | blocking | movable | pollable, group: "stream", since: "5.0.0", summary: "Delivers entries to a consumer of a group, and waits for them if there are none."},
	{name: "xrevrange", arity: -4, run: xrevrange, keys: oneKey, needs: access.Consume, flags: readonly, group: "stream", since: "5.0.0", summary: "Reads the entries from one id to another, the latest first."},
	{name: "xsetid", arity: -3, run: xsetid, keys: oneKey, needs: access.Alter, flags: write | fast, group: "stream", since: "5.0.0", summary: "Sets the id that a stream goes on from."},
	{name: "xtrim", arity: -4, run: xtrim, keys: oneKey, needs: access.Delete, flags: write | prompt | overriding, group: "stream", since: "5.0.0", summary: "Removes entries from the beginning of a stream."},
}

var genericCommands = []command{
	{name: "dbsize", arity: 1, run: dbsize, flags: readonly | fast | keyspace, group: "server", since: "1.0.0", summary: "Counts the keys."},
	{name: "del", arity: -2, run: del, keys: allKeys, needs: access.Delete, flags: write, group: "generic", since: "1.0.0", summary: "Deletes keys."},
	{name: "exists", arity: -2, run: exists, keys: allKeys, needs: access.Describe, flags: readonly | fast, group: "generic", since: "1.0.0", summary: "Counts how many of the keys there are."},
	{name: "flushall", arity: -1, run: flush, cluster: access.Admin, flags: write | keyspace, group: "server", since: "1.0.0", summary: "Deletes every key, if `redis.flush` allows it."},
	{name: "flushdb", arity: -1, run: flush, cluster: access.Admin, flags: write | keyspace, group: "server", since: "1.0.0", summary: "Is FLUSHALL: there is one database."},
	{name: "keys", arity: 2, run: keysCommand, flags: readonly | keyspace, group: "generic", since: "1.0.0", summary: "Returns the keys that match a pattern."},
	{name: "object", arity: -2, group: "generic", since: "2.2.3", summary: "Tells how a key is kept.", subs: []command{
		{
			name:    "encoding",
			arity:   3,
			run:     objectEncoding,
			keys:    subKey,
			needs:   access.Describe,
			flags:   readonly,
			group:   "generic",
			since:   "2.2.3",
			summary: "Returns how a key is kept: a stream as a stream.",
		},
	}},
	{name: "randomkey", arity: 1, run: randomkey, flags: readonly | keyspace, group: "generic", since: "1.0.0", summary: "Returns some key."},
	{name: "scan", arity: -2, run: scan, flags: readonly | keyspace, group: "generic", since: "2.8.0", summary: "Returns the keys little by little."},
	{name: "touch", arity: -2, run: exists, keys: allKeys, needs: access.Describe, flags: readonly | fast, group: "generic", since: "3.2.1", summary: "Is EXISTS: no key ages by not being read."},
	{name: "type", arity: 2, run: typeCommand, keys: oneKey, needs: access.Describe, flags: readonly | fast, group: "generic", since: "1.0.0", summary: "Returns what a key holds."},
	{name: "unlink", arity: -2, run: del, keys: allKeys, needs: access.Delete, flags: write | fast, group: "generic", since: "4.0.0", summary: "Deletes keys, as DEL does."},
}

const stringGroup = "string"

var stringCommands = []command{
	{name: "decr", arity: 2, run: decr, keys: oneKey, needs: access.Produce, flags: write | fast, group: stringGroup, since: "1.0.0", summary: "Subtracts 1 from a counter."},
	{name: "decrby", arity: 3, run: decrby, keys: oneKey, needs: access.Produce, flags: write | fast, group: stringGroup, since: "1.0.0", summary: "Subtracts an integer from a counter."},
	{name: "eval", arity: -3, run: eval, keys: keys{of: keysOfScript}, needs: access.Produce, flags: write | movable, group: "scripting", since: "2.6.0", summary: "Runs a script that is known: those of redis-py's Lock."},
	{name: "evalsha", arity: -3, run: evalsha, keys: keys{of: keysOfScript}, needs: access.Produce, flags: write | movable, group: "scripting", since: "2.6.0", summary: "Is EVAL by a script's hash."},
	{name: "expire", arity: -3, run: expire, keys: oneKey, needs: access.Produce, flags: write | fast | prompt | overriding, group: "generic", since: "1.0.0", summary: "Has a key deleted after so many seconds."},
	{name: "expireat", arity: -3, run: expireAt, keys: oneKey, needs: access.Produce, flags: write | fast | prompt | overriding, group: "generic", since: "1.2.0", summary: "Has a key deleted at a Unix time in seconds."},
	{name: "expiretime", arity: 2, run: expireTime, keys: oneKey, needs: access.Describe, flags: readonly | fast, group: "generic", since: "7.0.0", summary: "Returns the Unix time in seconds at which a key expires."},
	{name: "get", arity: 2, run: get, keys: oneKey, needs: access.Consume, flags: readonly | fast, group: stringGroup, since: "1.0.0", summary: "Returns a value."},
	{name: "incr", arity: 2, run: incr, keys: oneKey, needs: access.Produce, flags: write | fast, group: stringGroup, since: "1.0.0", summary: "Adds 1 to a counter."},
	{name: "incrby", arity: 3, run: incrby, keys: oneKey, needs: access.Produce, flags: write | fast, group: stringGroup, since: "1.0.0", summary: "Adds an integer to a counter."},
	{name: "incrbyfloat", arity: 3, run: incrbyfloat, keys: oneKey, needs: access.Produce, flags: write | fast, group: stringGroup, since: "2.6.0", summary: "Adds a floating-point number to a counter."},
	{name: "mget", arity: -2, run: mget, keys: allKeys, needs: access.Consume, flags: readonly | fast, group: stringGroup, since: "1.0.0", summary: "Returns the values of several keys."},
	{name: "persist", arity: 2, run: persist, keys: oneKey, needs: access.Produce, flags: write | fast | prompt | overriding, group: "generic", since: "2.2.0", summary: "Removes a key's time to live."},
	{name: "pexpire", arity: -3, run: pexpire, keys: oneKey, needs: access.Produce, flags: write | fast | prompt | overriding, group: "generic", since: "2.6.0", summary: "Is EXPIRE in milliseconds."},
	{name: "pexpireat", arity: -3, run: pexpireAt, keys: oneKey, needs: access.Produce, flags: write | fast | prompt | overriding, group: "generic", since: "2.6.0", summary: "Is EXPIREAT in milliseconds."},
	{name: "pexpiretime", arity: 2, run: pexpireTime, keys: oneKey, needs: access.Describe, flags: readonly | fast, group: "generic", since: "7.0.0", summary: "Is EXPIRETIME in milliseconds."},
	{name: "psetex", arity: 4, run: setex, keys: oneKey, needs: access.Produce, flags: write, group: stringGroup, since: "2.6.0", summary: "Is SETEX in milliseconds."},
	{name: "pttl", arity: 2, run: pttl, keys: oneKey, needs: access.Describe, flags: readonly | fast, group: "generic", since: "2.6.0", summary: "Is TTL in milliseconds."},
	{name: "script", arity: -2, group: "scripting", since: "2.6.0", summary: "Asks about scripts.", subs: []command{
		{name: "exists", arity: -3, run: scriptExists, flags: prompt, group: "scripting", since: "2.6.0", summary: "Tells which scripts are known."},
		{name: "flush", arity: -2, run: scriptFlush, flags: prompt, group: "scripting", since: "2.6.0", summary: "Does nothing: what is known stays."},
		{name: "load", arity: 3, run: scriptLoad, flags: prompt, group: "scripting", since: "2.6.0", summary: "Returns the hash of a script that is known."},
	}},
	{name: "set", arity: -3, run: set, keys: oneKey, needs: access.Produce, flags: write, group: stringGroup, since: "1.0.0", summary: "Sets a value, perhaps for some time, perhaps only if there is none."},
	{name: "setex", arity: 4, run: setex, keys: oneKey, needs: access.Produce, flags: write, group: stringGroup, since: "2.0.0", summary: "Sets a value and its time to live in seconds."},
	{name: "setnx", arity: 3, run: setnx, keys: oneKey, needs: access.Produce, flags: write | fast, group: stringGroup, since: "1.0.0", summary: "Sets a value if the key is free."},
	{name: "ttl", arity: 2, run: ttl, keys: oneKey, needs: access.Describe, flags: readonly | fast, group: "generic", since: "1.0.0", summary: "Returns a key's time to live in seconds."},
}

var transactionCommands = []command{
	{name: "discard", arity: 1, run: discard, flags: immediate | prompt | fast, group: "transactions", since: "2.0.0", summary: "Forgets the commands of a transaction."},
	{name: "exec", arity: 1, run: execCommand, flags: immediate | prompt, group: "transactions", since: "1.2.0", summary: "Runs the commands of a transaction."},
	{name: "multi", arity: 1, run: multi, flags: immediate | prompt | fast, group: "transactions", since: "1.2.0", summary: "Begins a transaction: commands are kept until EXEC."},
	{name: "unwatch", arity: 1, run: unwatch, flags: prompt | fast, group: "transactions", since: "2.2.0", summary: "Forgets which keys are watched."},
	{name: "watch", arity: -2, run: watch, keys: allKeys, needs: access.Describe, flags: immediate | fast, group: "transactions", since: "2.2.0", summary: "Has the next transaction fail if one of the keys changes before."},
}

var connectionCommands = []command{
	{name: "auth", arity: -2, run: auth, flags: anybody | fast, group: "connection", since: "1.0.0", summary: "Logs in."},
	{name: "client", arity: -2, group: "connection", since: "2.4.0", summary: "Asks about connections.", subs: clientCommands},
	{name: "echo", arity: 2, run: echo, flags: prompt | fast, group: "connection", since: "1.0.0", summary: "Returns what it is given."},
	{name: "hello", arity: -1, run: hello, flags: anybody | fast, group: "connection", since: "6.0.0", summary: "Chooses the version of the protocol, and says who the client is."},
	{name: "ping", arity: -1, run: ping, flags: prompt | fast | whileSubscribed, group: "connection", since: "1.0.0", summary: "Returns PONG, or what it is given."},
	{name: "quit", arity: -1, run: quit, flags: anybody | immediate | fast | whileSubscribed, group: "connection", since: "1.0.0", summary: "Ends the connection."},
	{name: "readonly", arity: 1, run: clusterOff, flags: fast, group: "cluster", since: "3.0.0", summary: "Is refused, as by a Redis without cluster mode."},
	{name: "readwrite", arity: 1, run: clusterOff, flags: fast, group: "cluster", since: "3.0.0", summary: "Is refused, as by a Redis without cluster mode."},
	{name: "reset", arity: 1, run: reset, flags: anybody | immediate | fast | whileSubscribed, group: "connection", since: "6.2.0", summary: "Makes the connection as it was at first."},
	{name: "select", arity: 2, run: selectCommand, flags: fast, group: "connection", since: "1.0.0", summary: "Chooses a database, of which there is one: 0."},
}

var clientCommands = []command{
	{name: "getname", arity: 2, run: clientGetName, flags: prompt, group: "connection", since: "2.6.9", summary: "Returns the connection's name."},
	{name: "id", arity: 2, run: clientID, flags: prompt, group: "connection", since: "5.0.0", summary: "Returns the connection's number."},
	{name: "info", arity: 2, run: clientInfo, flags: prompt, group: "connection", since: "6.2.0", summary: "Describes the connection."},
	{name: "kill", arity: -3, run: clientKill, cluster: access.Admin, flags: admin, group: "connection", since: "2.4.0", summary: "Ends connections."},
	{name: "list", arity: -2, run: clientList, cluster: access.Admin, flags: admin, group: "connection", since: "2.4.0", summary: "Describes connections."},
	{name: "no-evict", arity: 3, run: clientSwitch, group: "connection", since: "7.0.0", summary: "Does nothing: no client is evicted."},
	{name: "no-touch", arity: 3, run: clientSwitch, group: "connection", since: "7.2.0", summary: "Does nothing: no key ages by being read."},
	{name: "reply", arity: 3, run: clientReply, flags: prompt, group: "connection", since: "3.2.0", summary: "Switches answers off and on."},
	{name: "setinfo", arity: 4, run: clientSetInfo, flags: prompt, group: "connection", since: "7.2.0", summary: "Says which library the client uses."},
	{name: "setname", arity: 3, run: clientSetName, flags: prompt, group: "connection", since: "2.6.9", summary: "Names the connection."},
	{name: "unblock", arity: -3, run: clientUnblock, cluster: access.Admin, flags: admin, group: "connection", since: "5.0.0", summary: "Ends another connection's wait."},
}

var serverCommands = []command{
	{name: "cluster", arity: -2, group: "cluster", since: "3.0.0", summary: "Is refused, as by a Redis without cluster mode.", subs: []command{
		{name: "info", arity: 2, run: clusterOff, group: "cluster", since: "3.0.0", summary: "Is refused."},
		{name: "nodes", arity: 2, run: clusterOff, group: "cluster", since: "3.0.0", summary: "Is refused."},
		{name: "shards", arity: 2, run: clusterOff, group: "cluster", since: "7.0.0", summary: "Is refused."},
		{name: "slots", arity: 2, run: clusterOff, group: "cluster", since: "3.0.0", summary: "Is refused."},
	}},
	{name: "command", arity: -1, run: commandAll, flags: prompt, group: "server", since: "2.8.13", summary: "Describes the commands.", subs: []command{
		{name: "count", arity: 2, run: commandCount, flags: prompt, group: "server", since: "2.8.13", summary: "Counts the commands."},
		{name: "docs", arity: -2, run: commandDocs, flags: prompt, group: "server", since: "7.0.0", summary: "Returns what commands do."},
		{name: "getkeys", arity: -3, run: commandGetKeys, flags: prompt, group: "server", since: "2.8.13", summary: "Returns which arguments of a command are keys."},
		{name: "info", arity: -2, run: commandInfo, flags: prompt, group: "server", since: "2.8.13", summary: "Describes some commands."},
		{name: "list", arity: -2, run: commandList, flags: prompt, group: "server", since: "7.0.0", summary: "Returns the names of the commands."},
	}},
	{name: "config", arity: -2, group: "server", since: "2.0.0", summary: "Returns the settings that clients ask for.", subs: []command{
		{name: "get", arity: -3, run: configGet, cluster: access.Describe, flags: admin, group: "server", since: "2.0.0", summary: "Returns the settings that match patterns."},
		{name: "resetstat", arity: 2, run: configResetStat, cluster: access.Admin, flags: admin, group: "server", since: "2.0.0", summary: "Resets the counters of INFO."},
		{name: "set", arity: -4, run: configSet, cluster: access.Admin, flags: admin, group: "server", since: "2.0.0", summary: "Changes settings of streams, on this node and until it stops."},
	}},
	{name: "function", arity: -2, group: "scripting", since: "7.0.0", summary: "Asks about functions.", subs: []command{
		{
			name:    "flush",
			arity:   -2,
			run:     scriptFlush,
			flags:   prompt,
			group:   "scripting",
			since:   "7.0.0",
			summary: "Does nothing: there are no functions.",
		},
	}},
	{name: "info", arity: -1, run: info, group: "server", since: "1.0.0", summary: "Describes the server."},
	{name: "lastsave", arity: 1, run: lastsave, flags: fast, group: "server", since: "1.0.0", summary: "Returns the time: all that was acknowledged is saved."},
	{name: "memory", arity: -2, group: "server", since: "4.0.0", summary: "Tells how much a key takes.", subs: []command{
		{
			name:    "usage",
			arity:   -3,
			run:     memoryUsage,
			keys:    subKey,
			needs:   access.Describe,
			flags:   readonly,
			group:   "server",
			since:   "4.0.0",
			summary: "Returns the bytes that a stream takes on the disk, or a value in memory.",
		},
	}},
	{name: "module", arity: -2, group: "server", since: "4.0.0", summary: "Lists modules.", subs: []command{
		{name: "list", arity: 2, run: moduleList, flags: prompt, group: "server", since: "4.0.0", summary: "Returns none."},
	}},
	{name: "role", arity: 1, run: role, flags: fast, group: "server", since: "2.8.12", summary: "Returns master: every node takes writes."},
	{name: "time", arity: 1, run: timeCommand, flags: prompt | fast, group: "server", since: "2.6.0", summary: "Returns the server's time."},
	{name: "wait", arity: 3, run: wait, group: "generic", since: "3.0.0", summary: "Returns at once how many other nodes have every acknowledged write."},
	{name: "waitaof", arity: 4, run: waitAOF, group: "generic", since: "7.2.0", summary: "Is WAIT for disks: acknowledged writes are synced."},
}
