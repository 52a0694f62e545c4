package hostile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

type sqlClient struct {
	base
	rows int // the number of round trips so far
}

func connectSQL(ctx context.Context, t *testing.T, s *harness.Server) protocol {
	return &sqlClient{base: base{ctx, t, s}}
}

func statementBody(format string, args ...any) string {
	return fmt.Sprintf(`{"ksql":%q}`, fmt.Sprintf(format, args...))
}

// insertBody returns a request to insert a row of size bytes, which creates the stream if necessary.
func insertBody(stream string, id, size int) string {
	return statementBody("CREATE STREAM IF NOT EXISTS `%s` (id INT, v STRING) WITH (KAFKA_TOPIC='%[1]s', PARTITIONS=1, VALUE_FORMAT='JSON');"+
		"INSERT INTO `%[1]s` VALUES (%d, '%s')", stream, id, strings.Repeat("#", size))
}

// post does not log in: the slow clients log in as guest, and reach that user's limit of queries.
func (c *sqlClient) post(path, body string) ([]byte, error) {
	r, err := http.NewRequestWithContext(c.ctx, http.MethodPost, "http://"+c.s.Address("sql")+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	return answerTo(r)
}

func (c *sqlClient) roundTrip(size int) error {
	c.rows++
	stream := fmt.Sprint("sql-size-", size)
	if _, err := c.post("/ksql", insertBody(stream, c.rows, size)); err != nil {
		return err
	}
	text, err := c.post("/query", statementBody("SELECT v FROM `%s` WHERE id = %d LIMIT 1", stream, c.rows))
	return errors.Join(err, cameBack(size, bytes.Count(text, []byte("#"))))
}

func (*sqlClient) unfinishedRequest() []byte {
	return unfinished(rawHTTP("POST /ksql", guest, insertBody("sql-"+bait, 0, largeBytes)))
}

func (c *sqlClient) largeAnswer() []byte {
	for id := range baitMessages {
		_, err := c.post("/ksql", insertBody("sql-"+bait, id, largeBytes))
		c.must(err)
	}
	return rawHTTP("POST /query", guest, statementBody("SELECT v FROM `%s`", "sql-"+bait))
}
