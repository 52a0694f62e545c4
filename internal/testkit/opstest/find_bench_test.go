package opstest

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/cli"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/ops/search"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/testkit/cputime"
	"github.com/polylog-mq/polylog/internal/testkit/testlog"
)

// BenchmarkFind searches 300 MB of plain text for a word that is not there. The server was restarted,
// so it reads files. MB/cpu-s counts the CPU time of the whole process.
func BenchmarkFind(b *testing.B) {
	const total = 300e6
	for _, size := range []int{100, 1000} {
		b.Run(fmt.Sprint(size, "B"), func(b *testing.B) {
			c := config.Default()
			c.Data.Dir, c.Data.Shards, c.Cluster.Listen = b.TempDir(), 2, anyPort
			c.ListenOn(anyPort)
			start := func() *server.Server {
				s, err := server.Start(b.Context(), server.Options{Config: c, Logger: testlog.New(b), Version: "test", Embedded: true})
				if err != nil {
					b.Fatal(err)
				}
				return s
			}
			s := start()
			line := strings.Repeat(`{"order":"A-58213","customer":"Ann Smith","city":"Oslo","total":5200,"status":"paid"} `, 12)[:size] + "\n"
			app := &cli.App{In: strings.NewReader(strings.Repeat(line, total/size)), Out: io.Discard, Err: b.Output()}
			code := app.Run(b.Context(), []string{"produce", "text", "--brokers", s.Address("kafka", false)})
			s.Stop()
			if code != 0 {
				b.Fatalf("produce: exit %d", code)
			}
			s = start()
			defer s.Stop()
			o, err := ops.NewOperator(s, access.Principal{Loopback: true}, "")
			if err != nil {
				b.Fatal(err)
			}
			b.SetBytes(total)
			before := cputime.Used()
			for b.Loop() {
				searchToTheEnd(b, o, int64(total/size))
			}
			b.ReportMetric(float64(b.N)*total/1e6/(cputime.Used()-before).Seconds(), "MB/cpu-s")
		})
	}
}

func searchToTheEnd(b *testing.B, o *ops.Operator, records int64) {
	for f := (search.Find{Query: inspect.Query{Text: "Andersen"}, Max: search.MaxMatches}); ; {
		part, err := search.For(o).FindMessages(b.Context(), f)
		if err != nil {
			b.Fatal(err)
		}
		f.Cursor = part.Cursor
		if f.Cursor != "" {
			continue
		}
		if part.Records != records {
			b.Fatalf("%d of %d records were searched", part.Records, records)
		}
		return
	}
}
