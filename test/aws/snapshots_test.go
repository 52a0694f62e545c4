package aws

import (
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

// snapshotRefusals lists the expected error for each recorded SDK request whose placeholder
// values are invalid. The other requests must succeed.
var snapshotRefusals = map[string]string{
	"AddPermission":                "InvalidParameterValue",
	"CancelMessageMoveTask":        "InvalidParameterValue",
	"ListDeadLetterSourceQueues":   "InvalidParameterValue",
	"ListMessageMoveTasks":         "InvalidParameterValue",
	"ListQueues":                   "InvalidParameterValue",
	"RemovePermission":             "InvalidParameterValue",
	"SendMessage":                  "InvalidParameterValue",
	"StartMessageMoveTask":         "InvalidParameterValue",
	"ChangeMessageVisibility":      "ReceiptHandleIsInvalid",
	"DeleteMessage":                "ReceiptHandleIsInvalid",
	"ChangeMessageVisibilityBatch": "AWS.SimpleQueueService.BatchEntryIdsNotDistinct",
	"DeleteMessageBatch":           "AWS.SimpleQueueService.BatchEntryIdsNotDistinct",
	"SendMessageBatch":             "AWS.SimpleQueueService.BatchEntryIdsNotDistinct",
	"CreateQueue":                  "InvalidAttributeName",
	"SetQueueAttributes":           "InvalidAttributeName",
	"GetQueueUrl":                  "AWS.SimpleQueueService.NonExistentQueue",
}

// TestRequestSnapshots sends the sample requests that ship with the Go SDK, one per action with
// every field set. The server must decode each request, and may reject it only for its values.
func TestRequestSnapshots(t *testing.T) {
	module, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/aws/aws-sdk-go-v2/service/sqs").Output()
	if err != nil {
		t.Fatal(err)
	}
	files, _ := filepath.Glob(filepath.Join(strings.TrimSpace(string(module)), "request_snapshot", "*"))
	if len(files) != 23 {
		t.Fatalf("%d snapshots for 23 actions", len(files))
	}
	s := harness.Start(t)
	for _, file := range files {
		action, _, _ := strings.Cut(filepath.Base(file), ".")
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		snapshot := strings.ReplaceAll(string(text), "__QueueUrl__", create(t, client(s), action, nil))
		if code, message := replaySnapshot(t, s, snapshot); code != snapshotRefusals[action] {
			t.Errorf("%q: %q, want %q: %s", action, code, snapshotRefusals[action], message)
		}
	}
}

// replaySnapshot sends a recorded request (request line, headers and body, separated by empty
// lines), and returns the error code and message of the response.
func replaySnapshot(t *testing.T, s *harness.Server, snapshot string) (code, message string) {
	t.Helper()
	parts := strings.SplitN(snapshot, "\n\n", 3)
	method, path, _ := strings.Cut(parts[0], " ")
	request, err := http.NewRequestWithContext(t.Context(), method, "http://"+s.Address("aws")+path, strings.NewReader(parts[2]))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.SplitSeq(parts[1], "\n") {
		name, value, _ := strings.Cut(line, ": ")
		request.Header.Set(name, value)
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	var body struct{ Message string }
	if err := json.NewDecoder(answer.Body).Decode(&body); err != nil {
		t.Fatal(err)
	}
	code, _, _ = strings.Cut(answer.Header.Get("X-Amzn-Query-Error"), ";")
	return code, body.Message
}
