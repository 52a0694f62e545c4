package tidy

import (
	"regexp"
	"slices"
	"strings"
)

// Limits on length, in lines. A function is measured from "func" to its closing brace. There
// are no exceptions, not even for existing code.
const (
	maxFuncLines     = 80
	maxFileLines     = 600
	maxTestFileLines = 1000
)

// Limits on the width of a line, in characters. A tab is one character.
const (
	maxColumns = 140
	// A wider line is accepted if at most maxColumnsBesideString remain without its longest string.
	maxColumnsBesideString = 60
)

// ban forbids imports or calls.
type ban struct {
	// path is the import path, or a prefix of it when it ends in "/".
	path string
	// names lists the package's functions that are banned; nil bans the import.
	names []string
	// The ban applies in the repository folders listed in ban.in, or everywhere if that is
	// empty, but not in the folders listed in ban.except.
	in, except []string
	// exceptFiles are the base names of exempt files.
	exceptFiles []string
	// tests selects the files that the ban covers; the default is non-test files only.
	tests testScope
	// ban.because is the reason for the ban, which is printed with each violation.
	because string
}

type testScope int

const (
	codeOnly testScope = iota
	codeAndTests
	testsOnly
)

var (
	// clockCalls read the machine's clock or wait on it.
	clockCalls = []string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick"}
	// fileCalls access the file system directly, bypassing vfs.
	fileCalls = []string{
		"Open", "OpenFile", "Create", "CreateTemp", "ReadFile", "WriteFile", "ReadDir", "Remove", "RemoveAll",
		"Rename", "Mkdir", "MkdirAll", "MkdirTemp", "Truncate", "Link", "Symlink", "Stat", "Lstat", "Chmod",
		"Chown", "Chtimes", "CopyFS", "DirFS", "OpenInRoot", "OpenRoot", "Readlink",
	}
	// socketCalls are the names in package net that open or represent connections.
	socketCalls = []string{
		"Conn", "Dial", "DialTCP", "DialTimeout", "Dialer", "Listen", "ListenConfig", "ListenTCP", "Listener", "TCPConn",
	}
	// The variable simulated lists the layers that the simulator must be able to drive from one
	// goroutine.
	simulated = []string{
		"internal/record", "internal/lib/page", "internal/lib/amqpdata", "internal/store", "internal/replica", "internal/state",
		"internal/broker", "internal/protocol", "internal/bridge/job", "internal/cluster/backup", "internal/cluster/membership",
	}
	// belowProtocols are the layers below the protocols, which must not use the network
	// themselves.
	belowProtocols = []string{
		"internal/record", "internal/lib/page", "internal/lib/codec", "internal/lib/amqpdata",
		"internal/store", "internal/replica", "internal/state", "internal/broker",
	}
	printCalls = []string{"Print", "Printf", "Println"}
	// globalRand are the functions of math/rand/v2 that draw from the shared
	// source.
	globalRand = []string{
		"ExpFloat64", "Float32", "Float64", "Int", "Int32", "Int32N", "Int64", "Int64N", "IntN", "N", "NormFloat64",
		"Perm", "Shuffle", "Uint", "Uint32", "Uint32N", "Uint64", "Uint64N", "UintN",
	}
)

var bans = []ban{
	{
		// Sockets have real deadlines.
		path: "time", names: clockCalls, in: simulated,
		exceptFiles: []string{"conn.go", "conn_park.go", "conn_writer.go", "websocket.go", "websocket_conn.go"},
		because:     "use log time or internal/lib/clock, so that the simulator controls time",
	},
	{
		path:        "context",
		names:       []string{"WithTimeout", "WithDeadline"},
		in:          []string{"internal/cluster/membership"},
		exceptFiles: []string{"listen.go"},
		because:     "use the Environment, so that the simulator controls time",
	},
	{
		path:    "github.com/polylog-mq/polylog/internal/broker",
		names:   []string{"Await", "AwaitValue"},
		in:      []string{"internal/bridge", "internal/cluster"},
		because: "background work waits with its context, so that it cannot hold up a shutdown",
	},
	{
		path: "time", names: []string{"Sleep"}, tests: testsOnly,
		because: "a test that sleeps is slow or flaky: wait for the event itself",
	},
	{
		path: "time", names: []string{"ParseDuration"}, in: []string{"internal", "cmd", "polylogtest"}, except: []string{"internal/lib/duration"},
		because: "use internal/lib/duration, so that 7d works wherever a duration is taken",
	},
	{
		path: "os", names: fileCalls, in: simulated,
		because: "files are reached through pebble's vfs, so that crashes and errors can be injected",
	},
	{
		path: "path/filepath", names: []string{"Glob", "Walk", "WalkDir"}, in: simulated,
		because: "files are reached through pebble's vfs, so that crashes and errors can be injected",
	},
	{
		path: "net", in: belowProtocols,
		because: "only the protocols and the cluster transport may use sockets",
	},
	{
		path: "net/", in: belowProtocols, except: []string{"internal/store/bucket"},
		because: "only the protocols, the cluster transport and the bucket may use sockets",
	},
	{
		path: "net", names: socketCalls, in: []string{"internal/protocol"}, except: []string{"internal/protocol/listen"},
		exceptFiles: []string{"conn.go", "server.go"},
		because:     "only conn.go may use the connection, so that codecs, sessions and operations can run without one",
	},
	{
		path:    "net/http/pprof",
		because: "it serves the command line, and registers itself without a permission: use ops/diagnostics",
	},
	{
		path: "runtime/pprof", names: []string{"Do", "SetGoroutineLabels"},
		because: "labels would carry their texts into profiles and debug bundles",
	},
	{
		path: "runtime/trace", names: []string{"Log", "Logf", "NewTask", "StartRegion", "WithRegion"},
		because: "annotations would carry their texts into execution traces",
	},
	{
		path: "math/rand", tests: codeAndTests,
		because: "use math/rand/v2 with a source of your own",
	},
	{
		path: "math/rand/v2", names: globalRand, in: simulated, tests: codeAndTests,
		because: "the shared random source cannot be replayed from a seed",
	},
	{
		path: "log", tests: codeAndTests,
		because: "logs go through log/slog",
	},
	{
		path: "fmt", names: printCalls, except: []string{"internal/cli", "cmd", "test", "bench", "internal/testkit/sim"},
		because: "only the command line prints",
	},
	{
		path: "github.com/stretchr/testify/", tests: codeAndTests,
		because: "plain comparisons read as well and fail as clearly",
	},
	{
		path:    "github.com/polylog-mq/polylog/internal/server/config",
		except:  []string{"internal/server", "internal/cli", "internal/server/config", "cmd", "polylogtest", "test/suites/sqlnode"},
		because: "packages take an Options struct; only the code that starts a server may read the configuration",
	},
	clientSDK("github.com/twmb/franz-go/pkg/kgo", "internal/cli", "internal/bridge", "internal/testkit/opstest"),
	clientSDK("github.com/twmb/franz-go/pkg/kadm", "internal/cli", "internal/bridge"),
	clientSDK("github.com/IBM/sarama"),
	clientSDK("github.com/confluentinc/"),
	clientSDK("github.com/segmentio/"),
	clientSDK("github.com/rabbitmq/"),
	clientSDK("github.com/aws/"),
	clientSDK("github.com/redis/"),
}

// pureStd lists the standard library packages that pure state may use: none that gives access
// to clocks, goroutines, sockets, files or random sources (ARCHITECTURE.md, "Pure state").
var pureStd = []string{
	"bytes", "cmp", "container/heap", "crypto/hmac", "crypto/md5", "crypto/pbkdf2", "crypto/sha256", "crypto/sha512", "crypto/subtle",
	"encoding/binary", "encoding/hex", "encoding/json", "errors", "fmt", "hash",
	"hash/crc32", "iter", "maps", "math", "math/big", "math/bits", "regexp", "slices",
	"sort", "strconv", "strings", "unicode/utf8",
}

// The pattern vague matches file names that say nothing about a file's contents.
var vague = regexp.MustCompile(`^(utils?|misc|helpers?|common|stuff|shared)(_|\.)`)

// clientSDK bans a client library everywhere except in test/, bench/ and the allowed folders.
func clientSDK(path string, allowed ...string) ban {
	return ban{
		path: path, except: append(allowed, "test", "bench"), tests: codeAndTests,
		because: "client libraries live only in the modules test/ and bench/; cli and bridge may use franz-go",
	}
}

// about reports whether the ban concerns an import path.
func (b *ban) about(target string) bool {
	return target == b.path || strings.HasSuffix(b.path, "/") && strings.HasPrefix(target, b.path)
}

// covers reports whether the ban applies to a file of the package.
func (b *ban) covers(pkg, base string, isTest bool) bool {
	if isTest && b.tests == codeOnly || !isTest && b.tests == testsOnly {
		return false
	}
	in := func(folder string) bool { return under(pkg, folder) }
	if len(b.in) > 0 && !slices.ContainsFunc(b.in, in) || slices.ContainsFunc(b.except, in) {
		return false
	}
	return !slices.Contains(b.exceptFiles, base)
}
