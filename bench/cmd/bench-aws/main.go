// Command bench-aws does the same work against Polylog and against other servers of
// Amazon's protocols, alternating, on one machine in one run, and writes a page of
// results for each service.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/bench/compare"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "bench-aws:", err)
		os.Exit(1)
	}
}

func run() (err error) {
	o := compare.Flags()
	service := flag.String("service", "", "compare this service alone, such as sqs")
	filling := flag.Duration("filling", 10*time.Minute, "time that a server has to take a backlog; a slower one is left out of that line")
	flag.Parse()
	all := []*compare.Comparison{sqsLoads{o, *filling}.comparison(), kinesisComparison(o)}
	all = slices.DeleteFunc(all, func(c *compare.Comparison) bool { return *service != "" && c.Name != *service })
	if len(all) == 0 {
		return fmt.Errorf("-service: there is no comparison for %q", *service)
	}
	for _, c := range all {
		err = errors.Join(err, c.Run(o))
	}
	return err
}
