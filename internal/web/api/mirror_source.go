package api

import (
	"errors"
	"io"
	"net/http"
	"strconv"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/polylog"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/ops/definitions"
)

// mirrorSourceRoutes returns the routes through which another Polylog copies this one. They all need an
// administrator. Their bodies are described in docs/format/mirror.md.
func mirrorSourceRoutes() []endpoint {
	read := func(what, summary string) endpoint {
		r := plain("POST /v1/mirror/"+what, summary, func(c *call) error { return serveMirror(c, what) })
		r.requestMedia, r.responseMedia = []string{polylog.MediaType}, polylog.MediaType
		return r
	}
	shared := plain("GET /v1/mirror/definitions",
		"Read the definitions that a mirror copies, with the secrets of access keys and connectors", func(c *call) error {
			c.sendToMirror("application/json", definitions.SharedDefinitions(c.node, c.URL.Query().Get("for")))
			return nil
		}, textParam("for", "The id of the asking cluster, in hexadecimal. The definitions that were copied from it are left out."))
	shared.responseMedia = "application/json"
	return []endpoint{
		shared,
		read(polylog.Topics, "Describe topics, queues and streams for a mirror"),
		read(polylog.Ends, "Read the ends of partitions for a mirror"),
		read(polylog.Records, "Read batches for a mirror"),
		read(polylog.State, "Read the state of queues, share groups and Redis groups for a mirror"),
		read(polylog.Offsets, "Read the offsets of consumer groups for a mirror"),
		read(polylog.Summary, "Compare the Raft logs with what a mirror has seen, and count the subjects"),
		read(polylog.Items, "Read Redis strings and DynamoDB items for a mirror"),
	}
}

func serveMirror(c *call, what string) error {
	request, err := io.ReadAll(c.Body)
	if err != nil {
		return wrong("reading the body: %w", err)
	}
	response, err := polylog.Serve(c.Context(), c.b, c.node.Mirrors(), what, request)
	if errors.Is(err, codec.ErrMalformed) {
		return wrong("%w", err)
	}
	if err == nil {
		c.sendToMirror(polylog.MediaType, response)
	}
	return err
}

// sendToMirror answers with a body that is already encoded.
func (c *call) sendToMirror(media string, body []byte) {
	c.streamed = true
	c.w.Header().Set(polylog.ClusterHeader, polylog.ClusterID(c.b))
	c.w.Header().Set("Content-Type", media)
	c.w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	c.w.WriteHeader(http.StatusOK)
	_, _ = c.w.Write(body) // fails only if the client disconnected
}
