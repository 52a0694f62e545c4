package hostile

import (
	"bytes"
	"context"
	"encoding/base64"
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

// sqlUsers is the number of users among whom the slow readers are divided.
const sqlUsers = 8

func (*sqlClient) asUser(script []byte, client int) []byte {
	if !bytes.HasPrefix(script, []byte("POST /query")) {
		return script // thousands of copies of a large request would take gigabytes
	}
	login := base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "reader-%d:secret", client%sqlUsers))
	return bytes.Replace(script, []byte(guest), []byte("Authorization: Basic "+login), 1)
}

func (c *sqlClient) largeAnswer() []byte {
	for i := range sqlUsers {
		_, err := ask(c.ctx, "PUT", fmt.Sprint(c.s.HTTP(), "/api/users/reader-", i), "", `{"password":"secret","tags":""}`)
		c.must(err)
		_, err = ask(c.ctx, "PUT", fmt.Sprint(c.s.HTTP(), "/api/permissions/%2F/reader-", i), "", `{"configure":"","write":"","read":".*"}`)
		c.must(err)
	}
	for id := range baitMessages {
		_, err := c.post("/ksql", insertBody("sql-"+bait, id, largeBytes))
		c.must(err)
	}
	return rawHTTP("POST /query", guest, statementBody("SELECT v FROM `%s`", "sql-"+bait))
}
