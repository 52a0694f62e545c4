package stored

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// access creates a user with a password, rules, a token, an access key and a quota.
func (w *world) access(era string) {
	w.t.Helper()
	user := era + "-app"
	if out, errs, code := w.server.CLI("secret\n", "user", "create", user, "--tag", "monitoring"); code != 0 {
		w.t.Fatal(out, errs)
	}
	w.cli("permission", "set", user, "--configure", "^$", "--write", "^$", "--read", "^"+era)
	w.cli("permission", "allow", user, "write", "--topic", era+".", "--prefix")
	w.cli("permission", "deny", user, "all", "--topic", era+"-sqs-dead")
	w.cli("permission", "allow", user, "write", "--exchange", era+".", "--prefix")
	w.cli("token", "create", user, "--note", era)

	w.accessKey(strings.ToUpper(era), user)

	quota := kmsg.NewPtrAlterClientQuotasRequest()
	quota.Entries = []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: &user}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1e6}},
	}}
	set, err := quota.RequestWith(w.ctx, w.kafka)
	w.must(err)
	if set.Entries[0].ErrorCode != 0 {
		w.t.Fatalf("setting a quota: error %d", set.Entries[0].ErrorCode)
	}
}

// accessKeySecret is the secret of every access key.
const accessKeySecret = "the secret of the access key"

func accessKeyID(name string) string { return name + "ACCESSKEY00000000" }

func (w *world) accessKey(name, user string) {
	w.t.Helper()
	key := fmt.Sprintf(`{"id":%q,"secret":%q,"user":%q}`, accessKeyID(name), accessKeySecret, user)
	resp, err := http.Post(w.server.HTTP()+"/v1/access-keys", "application/json", strings.NewReader(key))
	w.must(err)
	w.must(resp.Body.Close())
	if resp.StatusCode != http.StatusOK {
		w.t.Fatalf("creating an access key: %s", resp.Status)
	}
}
