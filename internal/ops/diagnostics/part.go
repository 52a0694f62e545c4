package diagnostics

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"strings"
	"sync"
	"time"
)

// A Source adds files to a node's part of a bundle. It may block, even beyond the end of ctx.
type Source func(ctx context.Context, p *Part) error

// Part is one node's files in a bundle. It is safe for concurrent use.
type Part struct {
	// Window is the time for which the node is observed, from Began on.
	Window time.Duration
	Began  time.Time

	mu      sync.Mutex
	content bytes.Buffer
	archive *zip.Writer // nil once the part is complete
	// problems says, by source or file, why something is missing.
	problems map[string]string
}

// collect runs the sources at once, and returns their files as a zip archive. A source that hangs, as it may on a sick
// node, is left behind and named in problems.json.
func collect(ctx context.Context, window time.Duration, sources map[string]Source) []byte {
	ctx, cancel := context.WithTimeout(ctx, window+CollectTime)
	defer cancel()
	p := &Part{Window: window, Began: time.Now(), problems: map[string]string{}}
	p.archive = zip.NewWriter(&p.content)
	type outcome struct {
		name string
		err  error
	}
	ended, running := make(chan outcome, len(sources)), maps.Clone(sources)
	for name, source := range sources {
		go func() { ended <- outcome{name, source(ctx, p)} }()
	}
	problems := map[string]string{}
	for len(running) > 0 && ctx.Err() == nil {
		select {
		case o := <-ended:
			delete(running, o.name)
			if o.err != nil {
				problems[o.name] = o.err.Error()
			}
		case <-ctx.Done():
		}
	}
	for name := range running {
		problems[name] = "did not finish in time"
	}
	return p.finish(problems)
}

func (p *Part) finish(problems map[string]string) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.Copy(problems, p.problems)
	if len(problems) > 0 {
		_ = addFile(p.archive, "problems.json", encode(problems)) // a Buffer does not fail
	}
	_ = p.archive.Close()
	p.archive = nil
	return p.content.Bytes()
}

// AwaitWindow returns when the time of observation has passed.
func (p *Part) AwaitWindow(ctx context.Context) error {
	return pause(ctx, p.Window-time.Since(p.Began))
}

// Add adds a file, unless the part is full.
func (p *Part) Add(name string, content []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.archive == nil:
	case p.content.Len()+len(content) > maxPartBytes:
		p.problems[name] = "left out, because the node's files are too large"
	default:
		_ = addFile(p.archive, name, content) // a Buffer does not fail
	}
}

// AddJSON adds a value as a file, without the logins and queries of its URLs.
func (p *Part) AddJSON(name string, value any) { p.Add(name, encode(value)) }

// AddWritten adds what a function writes as a file, up to maxFileBytes.
func (p *Part) AddWritten(name string, write func(io.Writer) error) error {
	var out boundedBuffer
	err := write(&out)
	p.Add(name, out.content)
	if out.cut {
		return fmt.Errorf("%s is cut off after %d bytes", name, maxFileBytes)
	}
	return err
}

// boundedBuffer drops what exceeds maxFileBytes.
type boundedBuffer struct {
	content []byte
	cut     bool
}

func (b *boundedBuffer) Write(p []byte) (int, error) {
	fits := min(len(p), maxFileBytes-len(b.content))
	b.content, b.cut = append(b.content, p[:fits]...), b.cut || fits < len(p)
	return len(p), nil
}

func encode(value any) []byte {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(value); err != nil {
		return []byte(err.Error())
	}
	return []byte(hideURLSecrets(text.String()))
}

func addFile(archive *zip.Writer, name string, content []byte) error {
	w, err := archive.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: time.Now()})
	if err == nil {
		_, err = w.Write(content)
	}
	return err
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
