package opstest

import (
	"flag"
	"runtime"
	"strconv"
	"testing"
)

// leastParallel is the lowest default of -parallel. The tests spend half of their time waiting for
// nodes to join and to stop, so one test for each core would leave a small machine idle.
const leastParallel = 4

func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", strconv.Itoa(max(leastParallel, runtime.GOMAXPROCS(0)))); err != nil {
		panic(err)
	}
	m.Run() // parses the command line, which overrides the default
}
