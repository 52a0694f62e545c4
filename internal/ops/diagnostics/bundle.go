package diagnostics

import (
	"archive/zip"
	"bytes"
	"context"
	"crypto/rand"
	_ "embed" // for the README
	"errors"
	"fmt"
	"io"
	"path"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/record"
)

//go:embed readme.txt
var readme []byte

// SummaryFile is the name of the file that holds a bundle's Summary.
const SummaryFile = "summary.json"

// Summary says which nodes a bundle covers.
type Summary struct {
	Taken   time.Time `json:"taken"`
	Seconds int       `json:"seconds"`
	// AskedNode has written the bundle. Nodes are all those whose files it has.
	AskedNode record.NodeID   `json:"askedNode"`
	Nodes     []record.NodeID `json:"nodes"`
	Missing   []MissingNode   `json:"didNotAnswer"`
}

// MissingNode is a node whose files a bundle lacks.
type MissingNode struct {
	Node   record.NodeID `json:"node"`
	Reason string        `json:"reason"`
}

// Bundle is a debug bundle whose parts the nodes are collecting.
type Bundle struct {
	collector *Collector
	id        string
	started   []record.NodeID
	summary   Summary
}

// Start makes this node and all others that answer collect their parts. It fails with ErrBusy if this node already does.
func (c *Collector) Start(ctx context.Context, seconds int) (*Bundle, error) {
	b := &Bundle{
		collector: c, id: rand.Text(), started: []record.NodeID{c.node},
		summary: Summary{Taken: time.Now().UTC(), Seconds: seconds, AskedNode: c.node, Missing: []MissingNode{}},
	}
	start := partRequest{Bundle: b.id, Seconds: seconds}
	if c.serve(start).Refusal != "" {
		return nil, ErrBusy
	}
	answers, missing := servicePart.AskAll(ctx, c.peers, start)
	for _, failure := range missing {
		b.miss(failure.Node, failure.Err)
	}
	for _, a := range answers {
		if a.Refusal != "" {
			b.miss(a.Node, errors.New(a.Refusal))
		} else {
			b.started = append(b.started, a.Node)
		}
	}
	return b, nil
}

func (b *Bundle) miss(node record.NodeID, why error) {
	reason := why.Error()
	if errors.Is(why, rpc.ErrNotServed) {
		reason = "it runs an older version, or is starting or stopping"
	}
	b.summary.Missing = append(b.summary.Missing, MissingNode{node, reason})
}

// FileName returns a name for the archive.
func (b *Bundle) FileName() string { return FileName(b.summary.Taken) }

// FileName returns a name for an archive that was taken at the given time.
func FileName(taken time.Time) string {
	return "polylog-bundle-" + taken.UTC().Format("20060102-150405") + ".zip"
}

// Write writes the bundle as a zip archive. It holds the part of only one node in memory at a time.
func (b *Bundle) Write(ctx context.Context, w io.Writer) error {
	archive := zip.NewWriter(w)
	if err := addFile(archive, "README.txt", readme); err != nil {
		return err
	}
	readyBy := time.Now().Add(time.Duration(b.summary.Seconds)*time.Second + CollectTime + answerTime)
	for _, node := range b.started {
		part, err := b.fetch(ctx, node, readyBy)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			b.miss(node, err)
			continue
		}
		if err := copyPart(archive, fmt.Sprintf("node-%d", node), part); err != nil {
			return err
		}
		b.summary.Nodes = append(b.summary.Nodes, node)
	}
	if err := addFile(archive, SummaryFile, encode(b.summary)); err != nil {
		return err
	}
	return archive.Close()
}

// fetch waits for a node's part. It repeats a call that has timed out, because a sick node is slow.
func (b *Bundle) fetch(ctx context.Context, node record.NodeID, readyBy time.Time) (*zip.Reader, error) {
	var part []byte
	for {
		a, err := b.ask(ctx, node, partRequest{Bundle: b.id, Offset: len(part)})
		switch {
		case err != nil && !errors.Is(err, rpc.ErrTimeout):
			return nil, err
		case a.Refusal != "":
			return nil, errors.New(a.Refusal)
		case len(a.Chunk) > 0:
			part = append(part, a.Chunk...)
			if len(part) >= min(a.Size, 2*maxPartBytes) {
				return zip.NewReader(bytes.NewReader(part), int64(len(part)))
			}
		case time.Now().After(readyBy):
			return nil, rpc.ErrTimeout
		default:
			if err := pause(ctx, pollInterval); err != nil {
				return nil, err
			}
		}
	}
}

func (b *Bundle) ask(ctx context.Context, node record.NodeID, r partRequest) (partAnswer, error) {
	if node == b.collector.node {
		return b.collector.serve(r), nil
	}
	return servicePart.Ask(ctx, b.collector.peers, node, r)
}

// copyPart copies a part's files into a folder of the archive, without compressing them again.
func copyPart(archive *zip.Writer, folder string, part *zip.Reader) error {
	for _, file := range part.File {
		file.Name = path.Join(folder, path.Base(file.Name))
		if err := archive.Copy(file); err != nil {
			return err
		}
	}
	return archive.Flush()
}
