package runner

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"
)

// shortenedBy returns the flags that make this run less than a full one. That is every flag that
// differs from its default, except neutral flags and amounts that were raised. A flag that a
// program adds is therefore covered without being listed here.
func (o *Options) shortenedBy() (flags []string) {
	o.flags.Visit(func(f *flag.Flag) {
		value := f.Value.String()
		raised := amount(f.DefValue) > 0 && amount(value) >= amount(f.DefValue)
		if value != f.DefValue && !raised && !slices.Contains(o.neutral, f.Name) {
			flags = append(flags, "-"+f.Name+"="+value)
		}
	})
	return flags
}

// amount returns the value of a numeric or duration flag, and 0 for any other flag.
func amount(value string) float64 {
	if d, err := time.ParseDuration(value); err == nil {
		return d.Seconds()
	}
	n, _ := strconv.ParseFloat(value, 64)
	return n
}

func (o *Options) publishedFolder() string { return filepath.Join(o.root, "bench", "results") }

// isPublished reports whether path is bench/results or lies below it, also through a symbolic link.
func (o *Options) isPublished(path string) bool {
	published, errStat := os.Stat(o.publishedFolder())
	path, errAbs := filepath.Abs(path)
	if errStat != nil || errAbs != nil {
		return false
	}
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if target, err := filepath.EvalSymlinks(path); err == nil {
			path = target
		}
		if info, err := os.Stat(path); err == nil && os.SameFile(info, published) {
			return true
		}
	}
	return false
}

// write writes the report and prints its page to w. A partial report never goes to bench/results.
// If a run was meant to be full but became partial, write also returns an error.
func (r *run) write(name string, w io.Writer) error {
	o := r.options
	dir := cmp.Or(o.results, o.publishedFolder())
	if len(r.report.Partial) > 0 {
		name += "-partial"
		if o.results == "" || o.isPublished(dir) {
			dir = filepath.Join(o.root, "bin", "bench")
		}
	}
	path := filepath.Join(dir, cmp.Or(o.name, name))
	if len(r.report.Partial) > 0 && o.isPublished(path) {
		return fmt.Errorf("-name %s points into bench/results, where a partial run cannot write", o.name)
	}
	err := r.report.Write(dir, cmp.Or(o.name, name), w)
	fmt.Fprintf(os.Stderr, "report: %s.md\n", path)
	if len(o.Partial) == 0 && len(r.report.Partial) > 0 {
		return errors.Join(err, fmt.Errorf("the report was not published: %s", r.report.Partial[0]))
	}
	return err
}
