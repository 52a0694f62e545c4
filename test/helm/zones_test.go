package helm

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
)

func TestProductionValues(t *testing.T) {
	for values, texts := range map[string]map[string]int{
		everything + ",scaleDownFrom=5": {
			`serviceAccountName: "mq-polylog"`: 1, `"role": "arn"`: 1, `"scrape": "true"`: 1, `- name: "registry"`: 2,
			"DoNotSchedule": 1, `name: "prod:mq-polylog:read-nodes"`: 3, `name: "mq-polylog", namespace: "prod"`: 1,
		},
		"zones.enabled=true,zones.readNodes=false,zones.spread=preferred": {"ScheduleAnyway": 1, "--cluster-rack": 1, "ClusterRole": 0, "erviceAccount": 0},
		"imagePullSecrets={reg}":  {`- name: "reg"`: 1},
		"serviceAccount.name=own": {`serviceAccountName: "own"`: 1, "kind: ServiceAccount": 0, "ClusterRole": 0},
		// An upgrade with --reuse-values has none of the newer values.
		"zones=null,serviceAccount=null,podAnnotations=null,imagePullSecrets=null": {"erviceAccount": 0, "zone": 0, "imagePullSecrets": 0},
	} {
		out, err := helm(t, "template", "mq", chart, "--namespace", "prod", "--set", values)
		if err != nil {
			t.Fatal(out)
		}
		for text, want := range texts {
			if got := strings.Count(out, text); got != want {
				t.Errorf("%s: %q occurs %d times, want %d", values, text, got, want)
			}
		}
	}
}

// TestUpgradeToZones: the upgrade changes only the pods' template, and restarted pods gain their racks.
func TestUpgradeToZones(t *testing.T) {
	t.Parallel()
	const values = `replicas=3,settings.data\.shards=2`
	immutable := func(values string) string {
		out, err := helm(t, "template", "mq", chart, "--show-only", "templates/statefulset.yaml", "--set", values)
		check(t, err)
		head, _, _ := strings.Cut(out, "\n  template:")
		_, claims, _ := strings.Cut(out, "\n  volumeClaimTemplates:")
		return head + strings.TrimSpace(claims)
	}
	if before, after := immutable(values), immutable(everything); before != after {
		t.Errorf("Kubernetes would refuse to change\n%s\nto\n%s", before, after)
	}
	k, pods := install(t, values, map[string]map[string]string{})
	status := "http://" + k.address("mq-polylog-0", "15672") + "/v1/cluster"
	await(t, http.DefaultClient, status, http.StatusOK, `"health": "ok"`)
	k.render(values + "," + zoned)
	for i, pod := range slices.Backward(pods) {
		check(t, pod.Process.Kill())
		_ = pod.Wait() // it was killed
		k.start(fmt.Sprint("mq-polylog-", i), &k.set.Spec.Template.Spec)
		await(t, http.DefaultClient, status, http.StatusOK, fmt.Sprintf(`"rack": "zone-%d"`, i))
	}
	await(t, http.DefaultClient, status, http.StatusOK, `"health": "ok"`)
}

func TestPodWithoutAZoneDoesNotStart(t *testing.T) {
	k := &kubelet{t: t, files: map[string]map[string]string{}, ports: map[string]string{}, roots: map[string]string{}, unlabeled: true}
	k.render(zoned)
	pod := k.startMissing(nil)[0]
	if err := pod.Wait(); err == nil || !strings.Contains(fmt.Sprint(pod.Stderr), "the zone of machine-of-mq-polylog-0 is unknown") {
		t.Errorf("the pod ends with %v", err)
	}
}
