// Command bench-disk keeps a modelled cloud disk mounted at a folder until it is interrupted, for
// experiments outside the benchmarks.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/polylog-mq/polylog/bench/clouddisk"
	"github.com/polylog-mq/polylog/bench/runner"
)

func main() {
	clouddisk.ServeIfChild()
	if len(os.Args) != 2 || !filepath.IsAbs(os.Args[1]) {
		runner.ExitOn(errors.New("give the absolute path of a folder as the only argument"))
	}
	runner.ExitOn(keepMounted(os.Args[1]))
}

func keepMounted(dir string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	unmount, err := clouddisk.Mount(dir)
	if err != nil {
		return err
	}
	measured, err := clouddisk.Check(dir)
	if err == nil {
		fmt.Printf("%s\nThe disk is mounted at %s. Ctrl-C discards it.\n", measured, dir)
		<-ctx.Done()
	}
	return errors.Join(err, unmount())
}
