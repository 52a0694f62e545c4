package helm

import (
	"strings"
	"testing"
)

func TestProductionValues(t *testing.T) {
	for values, texts := range map[string]map[string]int{
		everything + ",scaleDownFrom=5": {
			`serviceAccountName: "mq-polylog"`: 1, `"role": "arn"`: 1, `"scrape": "true"`: 1, `"identity": "true"`: 1, `- name: "registry"`: 2,
			"DoNotSchedule": 1, `name: "prod:mq-polylog:read-nodes"`: 3, `name: "mq-polylog", namespace: "prod"`: 1,
		},
		"zones.enabled=true,zones.readNodes=false,zones.spread=preferred": {"ScheduleAnyway": 1, "--cluster-rack": 1, "ClusterRole": 0, "erviceAccount": 0},
		everything + ",tls.only=true":                                     {"9092": 0, "5672,": 0, ": 15672": 0, "1883": 0, "scheme: HTTPS": 2, "scheme: https": 2},
		"service.type=LoadBalancer":                                       {"type: LoadBalancer": 1}, // refused only with strictValues
		"imagePullSecrets={reg}":                                          {`- name: "reg"`: 1},
		"serviceAccount.name=own":                                         {`serviceAccountName: "own"`: 1, "kind: ServiceAccount": 0, "ClusterRole": 0},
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

func TestOptionsChangeOnlyThePodsTemplate(t *testing.T) {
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
}
