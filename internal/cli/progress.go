package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// askWithProgress posts a long request, and shows its progress on a terminal after the given verb.
// As with other changes, --timeout limits the whole request only if the flag was given.
func askWithProgress[R any](ctx context.Context, c *adminClient, path string, body any, verb string) (*R, error) {
	if c.timeout.Changed {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.limit)
		defer cancel()
	}
	defer c.progress.clear()
	var last apitypes.ProgressLine[R]
	began := time.Now()
	err := c.follow(ctx, "POST", with(path, "progress", "true"), body, func(line json.RawMessage) error {
		last = apitypes.ProgressLine[R]{}
		if err := json.Unmarshal(line, &last); err != nil {
			return fmt.Errorf("%s does not respond like a Polylog server: %w", c.base, err)
		}
		if last.Progress != nil {
			c.progress.show("%s (%s)%s", verb, time.Since(began).Round(time.Second), progressText(last.Progress))
		}
		return nil
	})
	switch {
	case last.Result != nil:
		return last.Result, nil
	case last.Error != "":
		return nil, hinted{err: errors.New(last.Error), code: exitRefused}
	case errors.Is(err, context.DeadlineExceeded) && last.Progress != nil && last.Progress.Problem != "":
		return nil, hinted{fmt.Errorf("not finished after %s: %s", c.limit, last.Progress.Problem), "the server keeps trying", exitRefused}
	case err != nil:
		return nil, err
	}
	return nil, fmt.Errorf("the response of %s ended without a result", c.base)
}

// progressText is the part of a progress line that follows the verb and the time. It stays short,
// because a line that wraps cannot be rewritten in place.
func progressText(p *apitypes.Progress) (text string) {
	switch {
	case p.TotalBytes > 0:
		text = fmt.Sprintf(": %s of %s", byteSize(p.Bytes), byteSize(p.TotalBytes))
	case p.Bytes > 0:
		text = ": " + byteSize(p.Bytes)
	}
	if p.Problem != "" {
		text += ", retrying after a failure"
	}
	return text
}
