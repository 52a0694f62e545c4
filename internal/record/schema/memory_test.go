package schema

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"testing"
)

// stopTheWorld makes the count of the live heap exact. A concurrent collection also counts the garbage
// that is allocated while it runs. The runtime reads this setting only when the process starts.
const stopTheWorld = "gcstoptheworld=1"

// measureCompile returns the schema or nil, the most heap that was live during Compile, and the
// heap that the schema keeps. It samples, so the peak may be too low but never too high.
func measureCompile(src Source) (c *Compiled, peak, kept int) {
	defer debug.SetGCPercent(debug.SetGCPercent(20))
	live := func() int {
		sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(sample)
		return int(sample[0].Value.Uint64())
	}
	runtime.GC()
	before, done := live(), make(chan *Compiled, 1)
	go func() {
		compiled, _ := Compile(src, Options{}) // invalid schemas need memory too
		done <- compiled
	}()
	for len(done) == 0 {
		peak = max(peak, live()-before)
		runtime.Gosched()
	}
	c = <-done
	runtime.GC()
	return c, peak, live() - before
}

func TestMemoryEstimates(t *testing.T) {
	if os.Getenv("GODEBUG") != stopTheWorld {
		again := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
		again.Env = append(os.Environ(), "GODEBUG="+stopTheWorld)
		output, err := again.CombinedOutput()
		t.Logf("%s", output)
		if err != nil {
			t.Fatal(err)
		}
		return
	}
	list := func(n int, format string) string {
		var b strings.Builder
		for i := range n {
			fmt.Fprintf(&b, format, 20000+i)
		}
		return b.String()
	}
	const proto = "syntax = \"proto3\";\n"
	for name, src := range map[string]Source{
		"fields":     {Format: Protobuf, Text: proto + "message M {" + list(10_000, "bool f%d=%[1]d;\n") + "}"},
		"messages":   {Format: Protobuf, Text: proto + list(10_000, "message M%d{}\n")},
		"maps":       {Format: Protobuf, Text: proto + "message M {" + list(5000, "map<bool,M>f%d=%[1]d;\n") + "}"},
		"values":     {Format: Protobuf, Text: proto + "enum E {Z=0;" + list(10_000, "V%d=%[1]d;\n") + "}"},
		"repeated":   {Format: Protobuf, Text: proto + "enum E {" + strings.Repeat("a=1;\n", 30_000) + "}"},
		"semicolons": {Format: Protobuf, Text: proto + "message M {" + strings.Repeat(";;;;;;;;;\n", 10_000) + "}"},
		"comments":   {Format: Protobuf, Text: proto + strings.Repeat("//\n", 50_000)},
		"Avro":       {Format: Avro, Text: `{"type":"record","name":"R","fields":[` + list(5000, `{"name":"f%d","type":"int"},`) + `{"name":"z","type":"int"}]}`},
		"numbers":    {Format: Avro, Text: `{"type":"int","x":[` + strings.Repeat("0,", 50_000) + `0]}`},
		"properties": {Format: JSON, Text: `{"properties":{` + list(10_000, `"%d":{},`) + `"z":{}}}`},
		"patterns":   {Format: JSON, Text: `{"allOf":[` + list(20, `{"pattern":"%d[a-z]{1000}"},`) + `{}]}`},
		"subschemas": {Format: JSON, Text: `{"allOf":[` + strings.Repeat("{},", 30_000) + `{}]}`},
	} {
		c, peak, kept := measureCompile(src)
		t.Logf("%s: %d bytes, peak %d, kept %d", name, len(src.Text), peak, kept)
		if estimate := CompileMemory(len(src.Text)); peak > estimate && name != "patterns" { // patterns have a limit of their own
			t.Errorf("%s: compiling used %d bytes, the estimate is %d", name, peak, estimate)
		}
		if c != nil && kept > c.Memory() {
			t.Errorf("%s: the schema keeps %d bytes, the estimate is %d", name, kept, c.Memory())
		}
	}
	_, err := Compile(Source{Format: Protobuf, Text: strings.Repeat(";", maxSeparators+1)}, Options{})
	if !errors.Is(err, errTooManySeparators) {
		t.Errorf("too many separators: %v", err)
	}
}
