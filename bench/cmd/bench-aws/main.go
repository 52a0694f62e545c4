// Command bench-aws compares Polylog with other SQS and Kinesis servers, and writes one report
// per service.
package main

import (
	"flag"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/bench/runner"
)

func main() {
	o := runner.Flags()
	service := o.NeutralString("service", "", "compare only this service: sqs or kinesis")
	filling := flag.Duration("filling", 10*time.Minute, "time limit for filling a backlog; a slower server is left out of that line")
	o.Parse()
	all := []*runner.Comparison{sqsLoads{o, *filling}.comparison(), kinesisComparison(o)}
	all = slices.DeleteFunc(all, func(c *runner.Comparison) bool { return *service != "" && c.Name != *service })
	if len(all) == 0 {
		runner.ExitOn(fmt.Errorf("unknown -service %q; use sqs or kinesis", *service))
	}
	o.Main(all...)
}
