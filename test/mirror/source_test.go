package mirror

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// sourceKinds has the two addresses at which a Polylog can be mirrored.
var sourceKinds = map[string]func(node) string{"kafka": node.Kafka, "polylog": node.HTTP}

// A mirror refuses another cluster, whether a new definition names it or it answers at the old address.
func TestAnotherCluster(t *testing.T) {
	t.Parallel()
	for kind, address := range sourceKinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			source, target := start(t), start(t)
			source.run("topic create keep other --partitions 1")
			source.pipe("a\n", "produce keep")
			target.mirror(address(source))
			target.awaitTopic("keep", apitypes.TopicFollowing, "")
			target.mirror(address(source), "--replace", "--topics", "keep")
			target.awaitTopic("other", apitypes.TopicFollowing, "no longer matches")
			for _, same := range sourceKinds {
				target.mirror(same(source), "--replace", "--dry-run")
			}

			source.Kill()
			check(t, os.RemoveAll(source.Data()))
			source.Restart()
			source.run("topic create keep new --partitions 1")
			target.refuses("another cluster", "mirror create --replace "+name+" --from "+address(source))
			await(t, func() string {
				m := target.status()
				return unless(strings.Contains(strings.Join(m.Problems, " "), "another cluster") && len(m.Topics) == 2, "the status is %+v", m)
			})
			target.prints("a\n", "consume keep --exit")
		})
	}
}

// A restored source is noticed if it ends exactly where its copy does, and if the copy has no record left.
func TestRestoredToTheSameEnd(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	source.run("topic create exact --partitions 1")
	source.run("queue create drained")
	restore := source.backup()
	send := func(queue, body string) {
		check(t, publish(t.Context(), source.channel(), "", queue, amqp.Publishing{Body: []byte(body)}))
	}
	source.pipe("lost\n", "produce exact")
	send("drained", "old")
	target.mirror(source.HTTP())
	for _, topic := range []string{"exact", "drained"} {
		target.awaitTopic(topic, apitypes.TopicFollowing, "")
	}
	source.run("queue purge drained")
	await(t, func() string {
		out := target.run("queue describe drained")
		return unless(strings.Contains(out, "1 to 1"), "the copy is not empty:\n%s", out)
	})
	target.run("mirror pause " + name)
	restore()
	source.pipe("new\n", "produce exact")
	send("drained", "new")
	target.run("mirror failover " + name + " exact")
	target.run("mirror resume " + name)
	target.awaitTopic("drained", apitypes.TopicStopped, "another record at offset 0")
	target.run("mirror diverged " + name + " exact")
	target.prints("new\n", "consume exact.diverged --exit")
}

// A topic whose last record cannot be compared after an interruption goes on, and the mirror says so.
func TestUnverified(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	topics := []string{"cleared", "intact", "switched"}
	source.run("topic create --partitions 1", topics...)
	from := connect(t, source.Kafka())
	target.mirror(source.Kafka(), "--retention", "forever")
	for _, topic := range topics {
		from.produce(topic, 1, 3)
		awaitEqual(from, connect(t, target.Kafka()), topic)
	}
	target.run("mirror pause " + name)
	source.run("topic trim cleared --before end")
	source.run("topic trim switched --before end")
	target.run("mirror resume " + name)
	target.awaitTopic("cleared", apitypes.TopicFollowing, "could not be compared")
	target.awaitTopic("switched", apitypes.TopicFollowing, "could not be compared")
	target.run("mirror resume " + name + " cleared")
	target.run("mirror failover " + name)
	target.prints(`could not compare ["switched"]`, "mirror diverged "+name)
}

// After a failover a share group gets only what it has not accepted at the source.
func TestShareGroups(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	source.run("topic create jobs --partitions 1")
	source.run("group alter workers -c share.auto.offset.reset=earliest")
	source.pipe("a\nb\nc\nd\n", "produce jobs")
	work := func(n node, count int, outcome func(value string) kgo.AckStatus) (values string) {
		c := connect(t, n.Kafka(), kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(20*time.Millisecond))
		defer c.Close()
		for len(values) < count {
			for _, r := range c.PollFetches(t.Context()).Records() {
				values += string(r.Value)
				r.Ack(outcome(string(r.Value)))
			}
		}
		check(t, c.FlushAcks(t.Context()))
		return values
	}
	work(source, 4, func(value string) kgo.AckStatus {
		return map[string]kgo.AckStatus{"a": kgo.AckAccept, "b": kgo.AckRelease, "c": kgo.AckReject, "d": kgo.AckAccept}[value]
	})
	source.pipe("e\n", "produce jobs")
	target.mirror(source.HTTP())
	target.awaitTopic("jobs", apitypes.TopicFollowing, "")
	target.awaitOffsets()
	reset := kmsg.NewPtrAlterShareGroupOffsetsRequest() // it also creates the group
	reset.GroupID, reset.Topics = "workers", []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: "jobs", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}},
	}}
	resp, err := reset.RequestWith(t.Context(), connect(t, target.Kafka()))
	check(t, err)
	if code := resp.Topics[0].Partitions[0].ErrorCode; code != kerr.PolicyViolation.Code {
		t.Errorf("a reset of the copied offsets ends with the code %d", code)
	}
	changes := []string{"group seek workers --to start", "group delete workers --topic jobs", "group delete workers"}
	for _, command := range changes {
		target.refuses("read-only mirror", command)
	}
	source.Kill()
	target.prints("the share group 'workers' has archived records of 'jobs'", "mirror failover "+name)
	if got := work(target, 2, func(string) kgo.AckStatus { return kgo.AckAccept }); got != "be" {
		t.Errorf("the group gets %q", got)
	}
	for _, command := range changes {
		target.run(command)
	}
}

func TestOAuthBearer(t *testing.T) {
	t.Parallel()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	check(t, err)
	encode := base64.RawURLEncoding.EncodeToString
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"keys":[{"kty":"RSA","kid":"1","e":"AQAB","n":%q}]}`, encode(key.N.Bytes()))
	}))
	defer provider.Close()
	source, target := start(t, "--kafka-oauth-jwks", provider.URL, "--kafka-oauth-issuer=idp", "--kafka-oauth-audience=polylog"), start(t)
	source.pipe("a\n", "produce orders")
	source.run("permission allow copier read describe-configs --topic orders")
	create := func(audience string) string {
		text := encode([]byte(`{"alg":"RS256","kid":"1"}`)) +
			"." + encode(fmt.Appendf(nil, `{"iss":"idp","aud":%q,"sub":"copier","exp":%d}`, audience, time.Now().Unix()+3600))
		sum := sha256.Sum256([]byte(text))
		signature, err := rsa.SignPKCS1v15(nil, key, crypto.SHA256, sum[:])
		check(t, err)
		return "mirror create " + name + " --from " + source.Kafka() +
			" --from-mechanism OAUTHBEARER --from-user :" + text + "." + encode(signature)
	}
	target.refuses("token", create("payroll"))
	target.run(create("polylog"))
	awaitEqual(connect(t, source.Kafka()), connect(t, target.Kafka()), "orders")
}
