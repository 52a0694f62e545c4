package guardtest

import (
	"strings"
	"testing"
)

func TestItemsObeyTheMemoryAlarm(t *testing.T) {
	t.Parallel()
	n := start(t)
	const row = `"TableName":"leases","Key":{"id":{"S":"a"}}`
	n.askAWS("dynamodb:CreateTable", `{"TableName":"leases","BillingMode":"PAY_PER_REQUEST","KeySchema":[{"AttributeName":"id","KeyType":"HASH"}],`+
		`"AttributeDefinitions":[{"AttributeName":"id","AttributeType":"S"}]}`)
	put := func(id string) string {
		return n.askAWS("dynamodb:PutItem", `{"TableName":"leases","Item":{"id":{"S":%q}}}`, id)
	}
	if stored, set := put("a"), n.askRedis("SET old value"); !strings.HasPrefix(stored, "200 ") || set != "+OK\r\n" {
		t.Fatal(stored, set)
	}
	n.wantAnswers("ZADD delayed 1 a 2 b", ":2")
	if err := n.Set("memory.refuse-above", "1MiB"); err != nil {
		t.Fatal(err)
	}
	n.until("the alarm is seen", func() bool { return strings.HasPrefix(n.askRedis("XADD "+topic+" * a b"), "-OOM") })
	update := `{` + row + `,"UpdateExpression":"SET v = :v","ExpressionAttributeValues":{":v":{"S":"more"}}}`
	for _, c := range [][2]string{
		{n.askRedis("SET new value"), "-OOM"},
		{n.askRedis("SET old v"), "+OK"},
		{n.askRedis("EXPIRE old 1000"), ":1"},
		{n.askRedis("DEL old"), ":1"},
		{n.askRedis("ZADD delayed 3 c"), "-OOM"},
		{n.askRedis("ZADD delayed CH 3 a"), ":1"},
		{n.askRedis("ZPOPMIN delayed", "ZADD delayed NX 2 b"), "\r\n:1"},
		{put("b"), "ProvisionedThroughputExceeded"},
		{n.askAWS("dynamodb:UpdateItem", "%s", update), "ProvisionedThroughputExceeded"},
		{n.askAWS("dynamodb:DeleteItem", "{%s}", row), "200 "},
		{n.askAWS("dynamodb:DeleteTable", `{"TableName":"leases"}`), "200 "},
	} {
		if !strings.Contains(c[0], c[1]) {
			t.Errorf("got %q, want %s", c[0], c[1])
		}
	}
}
