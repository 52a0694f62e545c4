package clouddisk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Check measures the disk that is mounted at dir for about two seconds, and describes it in a sentence.
func Check(dir string) (string, error) {
	const writers, each, large = 8, 8, 1 << 20
	path := filepath.Join(dir, "check")
	defer func() { _ = os.Remove(path) }()
	appended, err := os.Create(path)
	if err != nil {
		return "", fmt.Errorf("check the modelled disk: %w", err)
	}
	defer func() { _ = appended.Close() }()
	aligned, errMap := unix.Mmap(-1, 0, writers*each*large, unix.PROT_READ, unix.MAP_PRIVATE|unix.MAP_ANON)
	direct, errOpen := os.OpenFile(path, os.O_WRONLY|unix.O_DIRECT|unix.O_DSYNC, 0)
	if err := errors.Join(errMap, errOpen); err != nil {
		return "", fmt.Errorf("check the modelled disk: %w", err)
	}
	defer func() { _, _ = direct.Close(), unix.Munmap(aligned) }()
	write := func(bytes int) func(int) error {
		return func(i int) error {
			_, err := direct.WriteAt(aligned[:bytes], int64(i*bytes))
			return err
		}
	}
	appendMs, errAppend := medianMs(func(int) error {
		_, err := appended.Write(aligned[:4<<10])
		return errors.Join(err, appended.Sync())
	})
	errFill := write(len(aligned))(0) // the following writes allocate no blocks
	smallMs, errSmall := medianMs(write(4 << 10))
	mediumMs, errMedium := medianMs(write(256 << 10))
	errs, began := make([]error, writers), time.Now()
	var all sync.WaitGroup
	for w := range errs {
		all.Go(func() {
			for i := range each {
				errs[w] = errors.Join(errs[w], write(large)(w*each+i))
			}
		})
	}
	all.Wait()
	if err := errors.Join(errors.Join(errs...), errAppend, errFill, errSmall, errMedium); err != nil {
		return "", fmt.Errorf("check the modelled disk: %w", err)
	}
	return fmt.Sprintf("Measured on the model: a direct, synced overwrite takes %.2f ms for 4 KiB and %.2f ms for 256 KiB; "+
		"appending 4 KiB with fsync takes %.2f ms; %d writers of 1 MiB reach %.0f MB/s together.",
		smallMs, mediumMs, appendMs, writers, float64(len(aligned))/1e6/time.Since(began).Seconds()), nil
}

// medianMs calls an operation repeatedly, and returns its median duration in milliseconds.
func medianMs(operation func(i int) error) (float64, error) {
	times := make([]float64, 51)
	for i := range times {
		began := time.Now()
		if err := operation(i); err != nil {
			return 0, err
		}
		times[i] = time.Since(began).Seconds() * 1e3
	}
	slices.Sort(times)
	return times[len(times)/2], nil
}
