// Package helm tests what the Helm chart renders. Package kubernetes runs it.
package helm

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

const chart = "../../packaging/helm/polylog"

// everything turns on all options of the chart.
const everything = "replicas=3,insecure=false,firstUser.existingSecret=admin,tls.existingSecret=certificate," +
	"external.enabled=true,external.domain=mq.example.com,serviceMonitor.enabled=true,serviceMonitor.existingSecret=admin," +
	"extraEnv[0].name=POLYLOG_AWS_SECRETS_KEY,extraEnv[0].value=/extra/key,settings.data\\.shards=2," +
	"extraVolumes[0].name=extra,extraVolumes[0].secret.secretName=aws,extraVolumeMounts[0].name=extra,extraVolumeMounts[0].mountPath=/extra," +
	zoned + ",serviceAccount.annotations.role=arn,podAnnotations.scrape=true,imagePullSecrets[0].name=registry," +
	"mqtt.enabled=true,mqtt.websocket=true,stomp.enabled=true,stomp.websocket=true,kafkaInternal=true,podLabels.identity=true"

// zoned makes each pod's zone its rack.
const zoned = "zones.enabled=true,serviceAccount.create=true"

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// helm runs a command that needs no Kubernetes cluster.
func helm(t *testing.T, args ...string) (string, error) {
	t.Helper()
	if _, err := exec.LookPath("helm"); err != nil {
		harness.Missing(t, "there is no helm on PATH")
	}
	out, err := exec.CommandContext(t.Context(), "helm", args...).CombinedOutput()
	return string(out), err
}

func TestLint(t *testing.T) {
	for _, values := range []string{
		"replicas=1",
		"replicas=9,antiAffinity=preferred",
		everything,
		everything + ",scaleDownFrom=5,upgradeWait=always",
		everything + ",scaleDownFrom=5,upgradeWait=always,tls.only=true",
		"global.team=a,enabled=true,zones=null,upgradeWait=null",
		"strictValues=false,stray=1",
	} {
		if out, err := helm(t, "lint", "--strict", chart, "--set", "strictValues=true,"+values); err != nil {
			t.Errorf("%s: %s", values, out)
		}
	}
}

func TestRefusedValues(t *testing.T) {
	for values, want := range map[string]string{
		"strictValues=true,replica=3":                               "replica",
		"strictValues=true,tls.existingsecret=c":                    "existingsecret",
		"strictValues=true,resources.limit.memory=1Gi":              "limit",
		"upgradeWait=yes":                                           "upgradeWait",
		`settings.mqtt\.listen=0.0.0.0:1883`:                        "set mqtt.enabled",
		"replicas=2":                                                "1, or 3 and more",
		"replicas=1,scaleDownFrom=3":                                "cannot shrink below 3",
		"replicas=3,scaleDownFrom=5,insecure=false":                 "must log in as an administrator",
		`settings.http\.listen=0.0.0.0:80`:                          "remove http.listen",
		"replicas=3,kafkaAdvertise=mq.example.com:9092":             "its own address",
		"external.enabled=true,insecure=false":                      "external.domain",
		"external.enabled=true,external.domain=example.com":         "asks for no login",
		"strictValues=true,service.type=LoadBalancer":               "asks for no login",
		"tls.only=true":                                             "needs tls.existingSecret",
		"tls.only=true,tls.existingSecret=c,kafkaAdvertise=mq:9092": "remove kafkaAdvertise",
		"zones.enabled=true":                                        "need a service account",
		"zones.spread=always":                                       "required or preferred",
		zoned + `,settings.cluster\.rack=a`:                         "remove cluster.rack",
		"serviceAccount.annotations.role=arn":                       "needs serviceAccount.create",
		"serviceMonitor.enabled=true,insecure=false":                "must log in",
	} {
		if out, err := helm(t, "template", "mq", chart, "--set", values); err == nil || !strings.Contains(out, want) {
			t.Errorf("%s: want an error with %q, got %.300s", values, want, out)
		}
	}
}

func TestRenderedValues(t *testing.T) {
	out, err := helm(t, "template", "123", chart, "--set", "settings.insecure=false", "--set-string", "serviceMonitor.enabled=false")
	check(t, err)
	for text, want := range map[string]bool{
		"--insecure=false":     true,
		`instance: "123"`:      true,
		"port: 8081":           true,
		"port: 8088":           true,
		"kind: ServiceMonitor": false,
		"kind: Job":            false,
		"kind: Pod\n":          false,
	} {
		if strings.Contains(out, text) != want {
			t.Errorf("the manifest contains %q: want %t", text, want)
		}
	}
}

func TestOptionalListeners(t *testing.T) {
	const external = ",insecure=false,tls.existingSecret=certificate,external.enabled=true,external.domain=example.com"
	for values, counts := range map[string]map[string]int{
		"replicas=1":                      {"mqtt": 0, "stomp": 0},
		"mqtt=null,stomp=null":            {"mqtt": 0, "stomp": 0}, // as after --reuse-values from an older chart
		"mqtt.enabled=true":               {"--mqtt-listen=0.0.0.0:1883": 1, "containerPort: 1883": 1, "port: 1883": 2, "mqtt-tls": 0, "mqtt-w": 0},
		"stomp.websocket=true" + external: {"--stomp-websocket-tls-listen=0.0.0.0:15673": 1, "--stomp-tls-key": 1, "port: 15674": 2, "port: 15673": 3, "port: 6161": 0},
	} {
		out, err := helm(t, "template", "mq", chart, "--set", values)
		check(t, err)
		for text, want := range counts {
			if got := strings.Count(out, text); got != want {
				t.Errorf("%s: the manifest has %q %d times, want %d", values, text, got, want)
			}
		}
	}
}

func TestScrapedPages(t *testing.T) {
	for values, want := range map[string]int{everything: 2, everything + ",serviceMonitor.perObject=false": 1} {
		out, err := helm(t, "template", "mq", chart, "--set", values, "--show-only", "templates/servicemonitor.yaml")
		check(t, err)
		if strings.Count(out, "path: /metrics") != want || strings.Count(out, "\n      basicAuth:\n") != want {
			t.Errorf("want %d pages, each with a login:\n%s", want, out)
		}
	}
}
