package mirror

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// warnsOfOwnPolicy checks that a failover warns of the standby's own policy for the queue "work", and of no copied one.
func (n node) warnsOfOwnPolicy() {
	if out := n.run("mirror failover --dry-run " + name); strings.Contains(out, "may drop") {
		n.t.Errorf("a copied policy causes a warning:\n%s", out)
	}
	n.run("policy set own ^work max-length=1 --priority 9")
	n.prints("the policy 'own' was not copied from the source, and may drop messages of 'work'", "mirror failover --dry-run "+name)
}

// The standby refuses what its mirror would undo, and only an administrator deletes a copy.
func TestCopiesRefuseChanges(t *testing.T) {
	t.Parallel()
	definitions := filepath.Join(t.TempDir(), "definitions.json")
	check(t, os.WriteFile(definitions, nil, 0o600))
	source, target := start(t), start(t, "--definitions", definitions)
	const everything = " --configure .* --write .* --read .*"
	source.pipe("long enough\n", "user create app --tag management")
	for _, command := range []string{
		"topic create orders --partitions 1", "queue create work", "stream create log", "vhost create other", "exchange create events",
		"binding create events work -a n=1", "policy set short ^work max-length=9", "policy set cap ^work max-length=99 --operator",
		"permission set app" + everything, "permission deny app write --topic orders", "access-key create app --id app-key",
		"quota set --name user=app producer_byte_rate=111111", "group alter billing --config share.delivery.count.limit=17",
	} {
		source.run(command)
	}
	token, _, _ := strings.Cut(strings.TrimSpace(source.run("token create app")), "\n")
	source.run("vhost create both")
	source.run("permission set app --vhost both" + everything)
	target.run("vhost create both")
	target.mirror(source.HTTP())
	target.awaitPrinted("work", "binding list")
	target.awaitTopic("orders", apitypes.TopicFollowing, "")
	changes := []string{
		"topic alter orders -c retention.ms=7200000",
		"topic alter orders --partitions 2",
		"binding delete events work -a n=1",
		"exchange delete events",
		"policy set short ^work max-length=1",
		"policy delete short",
		"policy delete cap --operator",
		"vhost create other --description new",
		"vhost protect other",
		"vhost unprotect other",
		"vhost delete other",
		"group alter billing --reset share.delivery.count.limit",
		"permission undeny app write --topic orders",
		"permission clear app",
		"access-key delete app-key",
		"token delete " + field(t, "id", target.shows("GET", "/v1/tokens", "", "app")),
		"quota set --name user=app producer_byte_rate=1",
		"user create app --keep-password",
		"user delete app",
	}
	for _, command := range changes {
		target.refuses("polylog mirror failover "+name, command)
	}
	target.warnsOfOwnPolicy()
	target.refuses("the permission of user 'app' in vhost 'both'", "vhost delete both")

	for _, command := range []string{"topic delete orders", "topic delete work", "topic delete log"} {
		target.refuses("only an administrator", command, "--user", "app:long enough")
	}
	refusesQueueDeletion(t, target.HTTP(), token)
	target.run("mirror pause " + name)
	target.run("stream delete log")

	check(t, os.WriteFile(definitions, []byte(`{"policies": [
		{"vhost": "/", "name": "short", "pattern": "^changed", "definition": {"max-length": 1}},
		{"vhost": "/", "name": "loaded", "pattern": "^loaded", "definition": {"max-length": 1}}]}`), 0o600))
	target.Stop()
	target.Restart()
	target.awaitPrinted("^loaded", "policy list")
	await(t, func() string {
		return unless(strings.Contains(target.Log(), "the policy 'short' in vhost '/' is a read-only mirror"),
			"the log names no refused definition")
	})
	if out := target.run("policy list"); strings.Contains(out, "changed") {
		t.Errorf("the definitions file has changed a copy:\n%s", out)
	}

	target.run("mirror failover " + name)
	for _, command := range changes {
		target.run(command)
	}
}

// refusesQueueDeletion checks that the user app cannot delete the copied queue work through the management API.
func refusesQueueDeletion(t *testing.T, address, token string) {
	t.Helper()
	req, err := http.NewRequest(http.MethodDelete, address+"/api/queues/%2F/work", nil)
	check(t, err)
	req.SetBasicAuth("app", token)
	resp, err := http.DefaultClient.Do(req)
	check(t, err)
	resp.Body.Close()
	if resp.StatusCode != http.StatusBadRequest {
		t.Errorf("a user deletes a copied queue with the status %d", resp.StatusCode)
	}
}

// Kafka's ACLs grant rights only to the named users, and cannot be removed at the standby.
func TestACLUsers(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	source.run("topic create orders --partitions 1")
	for _, rule := range []string{
		"allow ann read --topic mine",
		"allow bob read --topic secret",
		"allow * read --topic public",
		"deny * write --topic frozen",
	} {
		source.run("permission " + rule)
	}
	target.pipe("long enough\n", "user create ann")
	target.pipe("long enough\n", "user create bob")
	target.refuses("--acl-users", "mirror create "+name+" --acls --from "+source.Kafka())
	target.mirror(source.Kafka(), "--acls", "--acl-users", "ann")
	target.awaitPrinted("frozen", "permission rules")
	for line := range strings.Lines(target.run("permission rules")) {
		if strings.Contains(line, "secret") || strings.Contains(line, "public") && !strings.Contains(line, "ann") {
			t.Errorf("a user that is not named gets a right: %s", line)
		}
	}
	target.awaitPrinted("the grants to bob,", "mirror status "+name)
	target.prints("the grants to * are copied only for", "mirror status "+name)
	target.refuses("would delete its rules", "user delete ann")
	target.prints("copied ACLs are removed (2,", "mirror create --replace --dry-run --acls --acl-users bob "+name+" --from "+source.Kafka())
	target.prints("the copied ACLs stay", "mirror create --replace --dry-run "+name+" --from "+source.Kafka())
	target.shows("GET", "/mirror?name="+name, "", "held back", "bob")
	for _, command := range []string{"revoke ann read --topic mine", "revoke ann read --topic public", "undeny * write --topic frozen"} {
		target.refuses("polylog mirror failover "+name, "permission "+command)
	}
	target.mirror(source.Kafka(), "--replace", "--acls", "--acl-users", "bob")
	target.awaitPrinted("secret", "permission rules")
	if out := target.run("permission rules"); strings.Contains(out, "ann") {
		t.Errorf("a user keeps its rights when it is no longer named:\n%s", out)
	}
	target.run("mirror failover " + name)
	target.run("permission undeny * write --topic frozen")
}
