package upgrade

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// access returns the rules, tokens, quotas and SCRAM credentials, and the operations that each
// access key may perform.
func (n *node) access() object {
	n.t.Helper()
	list := func(path string) []any {
		var items []any
		if status := n.call("guest:guest", "GET", path, nil, &items); status != http.StatusOK {
			n.t.Fatalf("GET %s: %d", path, status)
		}
		return items
	}
	sorted := func(items []any) []any {
		slices.SortFunc(items, func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
		return items
	}
	keys := object{}
	for _, key := range list("/v1/access-keys") {
		id, user := key.(object)["id"].(string), key.(object)["user"].(string)
		if id == guestKey {
			continue
		}
		statuses := object{}
		for _, queue := range []string{"-sqs", "-sqs-dead"} {
			body := fmt.Sprintf(`{"QueueUrl":"http://localhost/000000000000/%s","VisibilityTimeout":0}`, strings.TrimSuffix(user, "-app")+queue)
			statuses["receive from "+queue], _ = n.awsAs(id, sqs+"ReceiveMessage", body)
		}
		keys[id] = statuses
	}
	quotas, scram := object{}, object{}
	for _, e := range ask[*kmsg.DescribeClientQuotasResponse](n.kafka, 1, kmsg.NewPtrDescribeClientQuotasRequest()).Entries {
		quotas[*e.Entity[0].Name] = fmt.Sprint(e.Values[0].Key, "=", e.Values[0].Value)
	}
	for _, u := range ask[*kmsg.DescribeUserSCRAMCredentialsResponse](n.kafka, 0, kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()).Results {
		scram[u.User] = len(u.CredentialInfos)
	}
	rules := slices.DeleteFunc(list("/v1/rules"), func(r any) bool { return !strings.HasSuffix(r.(object)["principal"].(string), "-app") })
	return object{
		"rules": sorted(rules), "tokens": sorted(without(list("/v1/tokens"), "id", "created").([]any)),
		"access keys": keys, "quotas": quotas, "scram": scram,
	}
}
