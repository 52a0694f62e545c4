package hostile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

// connectorsClient uses Kafka Connect's API. That carries no messages, so settings take their place: those
// of a webhook source, which calls no address.
type connectorsClient struct{ base }

func connectConnectors(ctx context.Context, t *testing.T, s *harness.Server) protocol {
	return &connectorsClient{base{ctx, t, s}}
}

const (
	// settingBytes is the size of a large setting. All settings of a connector may have 256 KiB.
	settingBytes = largeBytes / baitMessages
	validatePath = "/connector-plugins/HttpSource/config/validate"
)

// settingsBody returns settings of about size bytes, of which those beyond settingBytes are white space.
func settingsBody(size int) string {
	return fmt.Sprintf(`{"connector.class":"HttpSource","topic":"http-trips","signature.scheme":"github","signing.secret":"0123456789abcdef",%s"headers":%q}`,
		strings.Repeat(" ", max(size-settingBytes, 0)), strings.Repeat("#", min(size, settingBytes)))
}

func (c *connectorsClient) put(path string, size int) ([]byte, error) {
	return ask(c.ctx, "PUT", "http://"+c.s.Address("connect")+path, "", settingsBody(size))
}

func (c *connectorsClient) roundTrip(size int) error {
	text, err := c.put(validatePath, size)
	return errors.Join(err, cameBack(min(size, settingBytes), bytes.Count(text, []byte("#"))))
}

func (*connectorsClient) unfinishedRequest() []byte {
	return unfinished(rawHTTP("PUT "+validatePath, guest, settingsBody(largeBytes)))
}

func (c *connectorsClient) largeAnswer() []byte {
	for i := range baitMessages {
		_, err := c.put(fmt.Sprint("/connectors/", bait, i, "/config"), settingBytes)
		c.must(err)
	}
	return rawHTTP("GET /connectors?expand=info", guest, "")
}
