// Package webhook is the connector that gives a topic or queue a URL for another service's webhooks. A
// request needs no login there, but a signature with a secret that the sender shares (ADR 61).
//
// Any node answers, and writes the request's body as a record before it does. The connector's task has
// nothing to do: the connector only stores the settings and the owner, and can be paused.
package webhook

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/signature"
	"github.com/polylog-mq/polylog/internal/record"
)

// TargetSetting is the setting that names the topic or queue.
const TargetSetting = "topic"

// Class returns the connector's class.
func Class() *plugin.Class {
	const group = "Webhook"
	return &plugin.Class{
		Names: []string{"polylog.HttpSource"},
		Title: "Webhook source", Doc: "Receives signed webhooks at /v1/webhooks/NAME, and writes their bodies to a topic or queue.",
		Receives: true, New: newHook,
		Settings: []plugin.Setting{
			{Name: TargetSetting, Required: true, Group: group, Doc: "The topic or queue, which must exist."},
			{Name: "signing.secret", Type: plugin.Password, Required: true, Group: group, Doc: "The secret that the sender signs with."},
			{Name: "signature.scheme", Default: schemeStandard, Values: []string{schemeStandard, schemeGitHub, schemeStripe, schemeHMAC}, Common: true, Group: group, Doc: "How the sender signs: as Standard Webhooks specifies, as GitHub or Stripe do, or with an HMAC-SHA256 of the body."},
			{Name: "signature.header", Group: group, Doc: "For `hmac`: the header with the signature, in hexadecimal or base64, perhaps after `sha256=`."},
			{Name: "id.header", Group: group, Doc: "For `hmac`: the header whose value is the same when the sender repeats a request."},
			{Name: "headers", Type: plugin.List, Group: group, Doc: "Headers of the request to keep as headers of the record, besides `Content-Type`, the id and GitHub's event. The signature does not cover them."},
		},
	}
}

// Hook is a configured connector. It is immutable.
type Hook struct {
	target, scheme            string
	key                       []byte
	signatureHeader, idHeader string
	keep                      []string
}

func newHook(c *plugin.Config, _ *plugin.Host) (plugin.Connector, error) {
	secret := strings.TrimSpace(c.String("signing.secret"))
	h := &Hook{
		target: c.String(TargetSetting), scheme: c.String("signature.scheme"), key: []byte(secret),
		signatureHeader: c.String("signature.header"), idHeader: c.String("id.header"), keep: append(c.List("headers"), "Content-Type"),
	}
	var err error
	switch {
	case h.scheme == schemeHMAC && h.signatureHeader == "":
		return nil, plugin.Invalid("signature.header", "is required for the scheme %s", schemeHMAC)
	case h.scheme != schemeHMAC && h.signatureHeader+h.idHeader != "":
		return nil, plugin.Invalid("signature.scheme", "must be %s, to use signature.header or id.header", schemeHMAC)
	case len(secret) < minSecretBytes:
		err = errors.New("must have at least 16 characters, so that it cannot be guessed")
	case h.scheme == schemeStandard:
		h.idHeader = signature.IDHeader
		h.key, err = signature.ParseKey(secret)
	case h.scheme == schemeGitHub:
		h.signatureHeader, h.idHeader, h.keep = "X-Hub-Signature-256", "X-GitHub-Delivery", append(h.keep, "X-GitHub-Event")
	}
	if err != nil {
		return nil, plugin.Invalid("signing.secret", "%v", err)
	}
	h.keep = append(h.keep, h.idHeader)
	for i, name := range h.keep {
		h.keep[i] = strings.ToLower(name)
	}
	slices.Sort(h.keep)
	h.keep = slices.Compact(h.keep)
	return h, nil
}

// Target implements plugin.Receiver.
func (h *Hook) Target() string { return h.target }

// Receive checks a request's signature, and returns its record. The id is the same when the sender
// repeats the request, and empty if the scheme has none. An error says why the request is not authentic.
func (h *Hook) Receive(header http.Header, body []byte, now time.Time) (r record.Record, id string, err error) {
	if id, err = h.verify(header, body, now); err != nil {
		return r, "", err
	}
	r.Timestamp, r.Value = now.UnixMilli(), body
	for _, name := range h.keep {
		for _, value := range header.Values(name) {
			r.Headers.Add(name, []byte(value))
		}
	}
	return r, id, nil
}

// Validate implements plugin.Connector. There is no outside system to call.
func (*Hook) Validate(context.Context) []plugin.Problem { return nil }

// RunSource implements plugin.Source.
func (*Hook) RunSource(ctx context.Context, task plugin.SourceTask) (err error) {
	for task.Report(nil); err == nil; {
		err = task.Sleep(ctx, time.Hour)
	}
	return err
}

// Offsets implements plugin.Source.
func (*Hook) Offsets([]byte) ([]plugin.Offset, error) { return nil, nil }

// Position implements plugin.Source.
func (*Hook) Position(_ []byte, changed []plugin.Offset) ([]byte, error) {
	if len(changed) > 0 {
		return nil, errors.New("a webhook has no offsets")
	}
	return nil, nil
}
