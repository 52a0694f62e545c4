package dynamodb

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

// client calls a service that has the table "leases", and also acts as its authorizer.
type client struct {
	t      *testing.T
	server *aws.Server
	denied bool
	log    bytes.Buffer
}

const (
	leaseSchema = `,"KeySchema":[{"AttributeName":"k","KeyType":"HASH"}],"AttributeDefinitions":[{"AttributeName":"k","AttributeType":"S"}]`
	keyA        = `,"Key":{"k":{"S":"a"}}`
)

func newClient(t *testing.T) *client { return clientOf(t, brokertest.Running(t)) }

func clientOf(t *testing.T, b *broker.Broker) *client {
	c := &client{t: t}
	c.server = aws.New(aws.Options{
		Services: []aws.Service{New(Options{Broker: b, Access: c, Logger: slog.New(slog.NewTextHandler(&c.log, nil))})},
	})
	c.want("CreateTable", leaseSchema, active)
	return c
}

func (c *client) Authorize(access.Principal, access.Action, access.Resource) error {
	if c.denied {
		return access.ErrDenied
	}
	return nil
}

func (c *client) ask(operation, members string) string {
	switch {
	case strings.HasSuffix(operation, "Resource"):
		members = `"ResourceArn":"arn:aws:dynamodb:us-east-1:000000000000:table/leases"` + members
	case operation != "ListTables":
		members = `"TableName":"leases"` + members
	}
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(c.t.Context(), http.MethodPost, "/", strings.NewReader("{"+members+"}"))
	r.Header.Set("X-Amz-Target", "DynamoDB_20120810."+operation)
	c.server.ServeHTTP(w, r)
	return w.Body.String()
}

func (c *client) want(operation, members, part string) {
	c.t.Helper()
	if got := c.ask(operation, members); !strings.Contains(got, part) {
		c.t.Fatalf("%s %.300s: %s, want %s", operation, members, got, part)
	}
}

// TestLeases replays KCL's calls. Each step depends on the previous ones.
func TestLeases(t *testing.T) {
	c := newClient(t)
	const byOwner = `,"IndexName":"owners","KeyConditionExpression":"o = :o","ExpressionAttributeValues":{":o":{"S":"w"}}`
	for _, step := range [][3]string{
		{"CreateTable", leaseSchema, "ResourceInUseException"},
		{"PutItem", `,"Item":{"k":{"S":"a"},"n":{"N":"1.50e1"},"l":{"L":[]}},"Expected":{"k":{"Exists":false}}`, "{}"},
		{"PutItem", `,"Item":{"k":{"S":"a"}},"Expected":{"k":{"Exists":false}}`, "#ConditionalCheckFailedException"},
		{"UpdateItem", keyA + `,"Expected":{"n":{"Value":{"N":"14"}}},"ReturnValuesOnConditionCheckFailure":"ALL_OLD"`, `"Item":{"k":{"S":"a"},"l":{"L":[]},"n":{"N":"15"}}`},
		{"UpdateItem", keyA + `,"Expected":{"n":{"Value":{"N":"15"}}},"ReturnValues":"ALL_NEW","AttributeUpdates":
			{"n":{"Action":"ADD","Value":{"N":"1"}},"l":{"Action":"DELETE"},"o":{"Value":{"S":"w"}}}`, `{"k":{"S":"a"},"n":{"N":"16"},"o":{"S":"w"}}`},
		{"UpdateItem", keyA + `,"UpdateExpression":"REMOVE k"`, "part of the key"},
		{"UpdateItem", `,"Key":{"k":{"S":"b"}},"UpdateExpression":"SET o = :o","ExpressionAttributeValues":{":o":{"S":"w"}}`, "{}"},
		{"PutItem", `,"Item":{"k":{"S":"c"}}`, "{}"},
		{"PutItem", `,"Item":{"k":{"N":"1"}}`, "does not match the schema"},
		{"PutItem", `,"Item":{"k":{"S":"d"},"x":null}`, "exactly one"},
		{"PutItem", `,"Item":{"k":{"S":"d"},"x":{"N":"1e999"}}`, "out of range"},
		{"PutItem", `,"Item":{"k":{"S":"d"},"x":{"S":"` + strings.Repeat("x", maxRow) + `"}}`, "maximum allowed size"},
		{"Query", byOwner, "does not have the specified index"},
		{"UpdateTable", `,"AttributeDefinitions":[{"AttributeName":"o","AttributeType":"S"}],"GlobalSecondaryIndexUpdates":[{"Create":
			{"IndexName":"owners","KeySchema":[{"AttributeName":"o","KeyType":"HASH"}],"Projection":{"ProjectionType":"KEYS_ONLY"}}}]`, `"IndexStatus":"ACTIVE"`},
		{"Query", byOwner + `,"Limit":1`, `[{"k":{"S":"a"},"o":{"S":"w"}}],"Count":1,"ScannedCount":1,"LastEvaluatedKey":{"k":{"S":"a"},"o":{"S":"w"}}`},
		{"Query", byOwner + `,"ExclusiveStartKey":{"k":{"S":"a"},"o":{"S":"w"}}`, `[{"k":{"S":"b"},"o":{"S":"w"}}]`},
		{"Scan", `,"Limit":2,"FilterExpression":"attribute_not_exists(o)"`, `"Count":0,"ScannedCount":2,"LastEvaluatedKey":{"k":{"S":"b"}}`},
		{"Scan", `,"ExclusiveStartKey":{"k":{"S":"b"}}`, `[{"k":{"S":"c"}}]`},
		{"Scan", `,"ProjectionExpression":"k"`, subset},
		{"TransactWriteItems", "", subset},
		{"DeleteItem", keyA + `,"ConditionExpression":"attribute_exists (k)","ReturnValues":"ALL_OLD"`, `"16"`},
		{"GetItem", keyA + `,"ConsistentRead":true`, "{}"},
		{"DescribeTable", "", `"ItemCount":2`},
		{"DescribeTable", "", `"ReadCapacityUnits":0`},
		{"ListTables", "", `["leases"]`},
		{"DeleteTable", "", deleting},
		{"GetItem", keyA, "ResourceNotFoundException"},
		{"CreateTable", leaseSchema, `"ItemCount":0`},
	} {
		c.want(step[0], step[1], step[2])
	}
}

// Exactly one of the workers that race for a lease gets it, and no increment is lost.
func TestRaces(t *testing.T) {
	c := newClient(t)
	var won atomic.Int64
	var workers sync.WaitGroup
	for range 8 {
		workers.Go(func() {
			for lease := range 10 {
				if c.ask("PutItem", fmt.Sprintf(`,"Item":{"k":{"S":"%d"}},"ConditionExpression":"attribute_not_exists(k)"`, lease)) == "{}" {
					won.Add(1)
				}
				c.ask("UpdateItem", keyA+`,"UpdateExpression":"ADD n :1","ExpressionAttributeValues":{":1":{"N":"1"}}`)
			}
		})
	}
	workers.Wait()
	c.want("GetItem", keyA, `"80"`)
	rows := 0
	for segment := range 3 {
		rows += strings.Count(c.ask("Scan", fmt.Sprintf(`,"TotalSegments":3,"Segment":%d`, segment)), `"k"`)
	}
	if won.Load() != 10 || rows != 11 {
		t.Errorf("10 leases were won %d times, and the segments have %d rows", won.Load(), rows)
	}
}

func TestPermissions(t *testing.T) {
	c := newClient(t)
	c.denied = true
	for _, op := range New(Options{}).Operations {
		c.want(op.Name, "", "AccessDeniedException") // ListTables too: the caller has no access key
	}
}

func example() (*placeholders, row) {
	return &placeholders{map[string]string{"#n": "n"}, row{":9": {N: new("9")}, ":ab": {S: new("ab")}}},
		row{"n": {N: new("10")}, "s": {S: new("abc")}}
}

func TestExpressions(t *testing.T) {
	ph, r := example()
	for text, want := range map[string]bool{
		"#n > :9": true, "n <= :9": false, "s > :9": false, "x <> :9": true, "x = y": false, "begins_with(s, :ab)": true,
		"n BETWEEN :9 AND n AND n = n": true, "s BETWEEN :9 AND n": false, "n IN (:9, n)": true, "n IN (:9)": false, "contains(s, :ab)": true,
		"n = n or n = :9 AND n = :9": true, "(n = n OR n = :9) AND n = :9": false, "NOT n = :9 AND attribute_exists(x)": false,
	} {
		if holds, err := ph.conditionOf(text); err != nil || holds(r) != want {
			t.Errorf("%s is not %v: %v", text, want, err)
		}
	}
	for _, text := range []string{" ", "n", "n = :x", "#x = n", "n. = n", "(n = n", "n = n)", "size(s) = :9"} {
		if _, err := ph.conditionOf(text); err == nil {
			t.Errorf("%q is taken", text)
		}
	}
	u, err := parse(ph, "SET n = :9 - n, old = n, x = if_not_exists(x, :ab) REMOVE s", (*parser).update)
	if err != nil {
		t.Fatal(err)
	}
	r, err = u.apply(row{}, r)
	if got, _ := encode(r, maxRow); err != nil || string(got) != `{"n":{"N":"-1"},"old":{"N":"10"},"x":{"S":"ab"}}` {
		t.Errorf("%s, %v", got, err)
	}
}

// Any expression that compiles can be evaluated, and an update leaves a valid row.
func FuzzExpression(f *testing.F) {
	f.Add("NOT (#n >= :9 OR begins_with(s, :ab)) AND attribute_exists(x)", "1e3")
	f.Add("SET n = if_not_exists(x, :9) + n REMOVE s ADD y :9", "-.5")
	f.Add("SET l[0].x = n.y REMOVE s[1]", "0")
	f.Fuzz(func(t *testing.T, text, number string) {
		ph, r := example()
		ph.ExpressionAttributeValues[":9"].N = &number
		if holds, err := ph.conditionOf(text); err == nil {
			holds(r)
			holds(nil)
		}
		if u, err := parse(ph, text, (*parser).update); err == nil {
			if updated, _ := u.apply(row{}, r); updated.normalize(0) != nil {
				t.Errorf("the row becomes %v", updated)
			}
		}
	})
}
