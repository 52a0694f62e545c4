package helm

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestServerAcceptsTheSettings runs the hook that checks them, which has the same flags and file as the pods.
func TestServerAcceptsTheSettings(t *testing.T) {
	for values, refusal := range map[string]string{
		"replicas=1":                    "",
		everything:                      "",
		everything + ",tls.only=true":   "",
		`settings.data\.shrads=2`:       "there is no setting data.shrads",
		`settings.backup\.interval=one`: "backup.interval",
	} {
		manifest, err := helm(t, "template", "mq", chart, "--set", "upgradeWait=always,"+values, "--show-only", "templates/check-settings.yaml")
		check(t, err)
		var job struct {
			Spec struct {
				Template struct {
					Metadata struct{ Annotations map[string]string }
					Spec     struct{ Containers []struct{ Args []string } }
				}
			}
		}
		check(t, yaml.Unmarshal([]byte(manifest), &job))
		pod, dir := job.Spec.Template, t.TempDir()
		check(t, os.WriteFile(filepath.Join(dir, "polylog.yaml"), []byte(pod.Metadata.Annotations["polylog/settings"]), 0o600))
		cmd := exec.CommandContext(t.Context(), harness.Binary(t))
		expand := strings.NewReplacer("/etc/polylog", dir, "$(POD)", "mq-polylog-0", "$(ZONE)", "a", "$(NODE)", "machine")
		for _, arg := range pod.Spec.Containers[0].Args {
			cmd.Args = append(cmd.Args, expand.Replace(arg))
		}
		out, err := cmd.CombinedOutput()
		if (err == nil) != (refusal == "") || !strings.Contains(string(out), refusal) {
			t.Errorf("%s: %v: %.300s", values, err, out)
		}
	}
}
