// Package helm tests the Helm chart without Kubernetes: it renders the chart, and starts real
// processes as a kubelet would start the pods.
package helm

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"go.yaml.in/yaml/v3"

	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/pki"
)

const chart = "../../packaging/helm/polylog"

// everything turns on all options of the chart.
const everything = "replicas=3,insecure=false,firstUser.existingSecret=admin,tls.existingSecret=certificate," +
	"external.enabled=true,external.domain=mq.example.com,serviceMonitor.enabled=true,serviceMonitor.existingSecret=admin," +
	"extraEnv[0].name=POLYLOG_AWS_SECRETS_KEY,extraEnv[0].value=/extra/key,settings.data\\.shards=2," +
	"extraVolumes[0].name=extra,extraVolumes[0].secret.secretName=aws,extraVolumeMounts[0].name=extra,extraVolumeMounts[0].mountPath=/extra," +
	zoned + ",serviceAccount.annotations.role=arn,podAnnotations.scrape=true,imagePullSecrets[0].name=registry," +
	"mqtt.enabled=true,mqtt.websocket=true,stomp.enabled=true,stomp.websocket=true"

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
		"strictValues=true,replica=3":                       "replica",
		"strictValues=true,tls.existingsecret=c":            "existingsecret",
		"strictValues=true,resources.limit.memory=1Gi":      "limit",
		"upgradeWait=yes":                                   "upgradeWait",
		`settings.mqtt\.listen=0.0.0.0:1883`:                "set mqtt.enabled",
		"replicas=2":                                        "1, or 3 and more",
		"replicas=1,scaleDownFrom=3":                        "cannot shrink below 3",
		"replicas=3,scaleDownFrom=5,insecure=false":         "must log in as an administrator",
		`settings.http\.listen=0.0.0.0:80`:                  "remove http.listen",
		"replicas=3,kafkaAdvertise=mq.example.com:9092":     "its own address",
		"external.enabled=true,insecure=false":              "external.domain",
		"external.enabled=true,external.domain=example.com": "asks for no login",
		"zones.enabled=true":                                "need a service account",
		"zones.spread=always":                               "required or preferred",
		zoned + `,settings.cluster\.rack=a`:                 "remove cluster.rack",
		"serviceAccount.annotations.role=arn":               "needs serviceAccount.create",
		"serviceMonitor.enabled=true,insecure=false":        "must log in",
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

// resource has the fields of the rendered objects that starting a pod needs.
type resource struct {
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct {
		Replicas int
		Template struct{ Spec podSpec }
	}
}

type podSpec struct {
	Containers []struct {
		Args []string
		Env  []struct {
			Name, Value string
			From        struct {
				Field *struct {
					Path string `yaml:"fieldPath"`
				} `yaml:"fieldRef"`
				Secret *struct{ Name, Key string } `yaml:"secretKeyRef"`
			} `yaml:"valueFrom"`
		}
		Mounts []struct {
			Name string
			Path string `yaml:"mountPath"`
		} `yaml:"volumeMounts"`
	}
	Volumes []struct {
		Name      string
		ConfigMap struct{ Name string } `yaml:"configMap"`
		Secret    struct {
			Name string `yaml:"secretName"`
		}
	}
}

// kubelet runs pods as processes. It replaces each pod's addresses with loopback addresses of the
// test's own, and its mount points with folders.
type kubelet struct {
	t *testing.T
	// files holds the contents of ConfigMaps and Secrets, by name and key.
	files map[string]map[string]string
	ports map[string]string // loopback addresses, by "pod:port"
	set   resource          // the StatefulSet
	hook  resource          // the Job that runs before an upgrade
	// unlabeled leaves the pods without a zone label, as Kubernetes before 1.35 does.
	unlabeled bool
	roots     map[string]string // the pods' folders, which outlast a restart
}

func (k *kubelet) apply(manifest string) {
	for in := yaml.NewDecoder(strings.NewReader(manifest)); ; {
		var r resource
		if err := in.Decode(&r); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			k.t.Fatal(err)
		}
		switch r.Kind {
		case "StatefulSet":
			k.set = r
		case "Job":
			k.hook = r
		case "Secret":
			if k.files[r.Metadata.Name] != nil {
				continue // an upgrade looks the generated secret up
			}
			for key, encoded := range r.Data {
				value, err := base64.StdEncoding.DecodeString(encoded)
				check(k.t, err)
				r.Data[key] = string(value)
			}
			fallthrough
		case "ConfigMap":
			k.files[r.Metadata.Name] = r.Data
		}
	}
}

func (k *kubelet) address(pod, port string) string {
	key := pod + ":" + port
	if k.ports[key] == "" {
		k.ports[key] = harness.Reserve(k.t)
	}
	return k.ports[key]
}

var (
	podAddress = regexp.MustCompile(`(?:0\.0\.0\.0|(mq-polylog-\d)\.(?:mq-polylog-nodes\.prod\.svc|mq\.example\.com)):(\d+)`)
	variable   = regexp.MustCompile(`\$\((\w+)\)`)
	imageEnv   = regexp.MustCompile(`"(POLYLOG_\w+)=([^"]*)"`)
)

// start starts a pod, without waiting until it is ready.
func (k *kubelet) start(pod string, spec *podSpec) *exec.Cmd {
	if k.roots[pod] == "" {
		k.roots[pod] = k.t.TempDir()
	}
	t, root := k.t, k.roots[pod]
	container, env := &spec.Containers[0], map[string]string{}
	var mounts []string
	for _, m := range container.Mounts {
		mounts = append(mounts, m.Path, root+m.Path)
		check(t, os.MkdirAll(root+m.Path, 0o700))
	}
	local := func(text string) string {
		return podAddress.ReplaceAllStringFunc(strings.NewReplacer(mounts...).Replace(text), func(address string) string {
			if match := podAddress.FindStringSubmatch(address); match[1] != "" {
				return k.address(match[1], match[2])
			}
			return k.address(pod, strings.TrimPrefix(address, "0.0.0.0:"))
		})
	}
	expand := func(text string) string {
		return variable.ReplaceAllStringFunc(text, func(v string) string { return env[v[2:len(v)-1]] })
	}
	for _, m := range container.Mounts {
		for _, v := range spec.Volumes {
			for name, content := range k.files[v.ConfigMap.Name+v.Secret.Name] {
				if v.Name == m.Name {
					check(t, os.WriteFile(filepath.Join(root, m.Path, name), []byte(local(content)), 0o600))
				}
			}
		}
	}
	image, err := os.ReadFile("../../packaging/image/main.go")
	check(t, err)
	for _, match := range imageEnv.FindAllStringSubmatch(string(image), -1) {
		env[match[1]] = match[2]
	}
	for _, e := range container.Env {
		env[e.Name] = expand(e.Value)
		switch {
		case e.From.Field != nil:
			env[e.Name] = k.field(pod, e.From.Field.Path)
		case e.From.Secret != nil:
			env[e.Name] = k.files[e.From.Secret.Name][e.From.Secret.Key]
		}
	}
	cmd := exec.CommandContext(t.Context(), harness.Binary(t))
	for _, arg := range container.Args {
		cmd.Args = append(cmd.Args, local(expand(arg)))
	}
	for name, value := range env {
		cmd.Env = append(cmd.Env, name+"="+local(value))
	}
	if line := strings.Join(cmd.Args, " "); strings.Contains(line, ".svc") || strings.Contains(line, "example.com") {
		t.Fatalf("an address is not that of a pod: %s", line)
	}
	log := new(bytes.Buffer)
	cmd.Stdout, cmd.Stderr = log, log
	check(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // the test's context has killed it
		if t.Failed() {
			t.Logf("%s:\n%s", pod, log)
		}
	})
	return cmd
}

// field returns a field of a pod, as the downward API does.
func (k *kubelet) field(pod, path string) string {
	fields := map[string]string{"metadata.name": pod, "spec.nodeName": "machine-of-" + pod}
	if !k.unlabeled {
		fields["metadata.labels['topology.kubernetes.io/zone']"] = "zone-" + pod[len(pod)-1:]
	}
	return fields[path]
}

// await repeats a GET, as a client on another machine, until the response has a status and a text.
func await(t *testing.T, client *http.Client, url string, status int, text string) {
	t.Helper()
	poll, limit := time.NewTicker(100*time.Millisecond), time.After(2*time.Minute)
	defer poll.Stop()
	for {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
		check(t, err)
		r.Header.Set("Forwarded", "for=192.0.2.1")
		var body []byte
		response, err := client.Do(r)
		if err == nil {
			body, _ = io.ReadAll(response.Body)
			_ = response.Body.Close()
			if response.StatusCode == status && bytes.Contains(body, []byte(text)) {
				return
			}
		}
		select {
		case <-poll.C:
		case <-limit:
			t.Fatalf("%s: want %d with %q, got %.500s (%v)", url, status, text, body, err)
		}
	}
}

// render applies the chart's objects, and starts nothing.
func (k *kubelet) render(values string) {
	manifest, err := helm(k.t, "template", "mq", chart, "--namespace", "prod", "--set", values)
	if err != nil {
		k.t.Fatal(manifest)
	}
	k.apply(manifest)
}

// startMissing starts the pods of the StatefulSet that do not run yet.
func (k *kubelet) startMissing(pods []*exec.Cmd) []*exec.Cmd {
	for i := len(pods); i < k.set.Spec.Replicas; i++ {
		pods = append(pods, k.start(fmt.Sprint(k.set.Metadata.Name, "-", i), &k.set.Spec.Template.Spec))
	}
	return pods
}

// install renders the chart and starts its pods.
func install(t *testing.T, values string, secrets map[string]map[string]string) (*kubelet, []*exec.Cmd) {
	k := &kubelet{t: t, files: secrets, ports: map[string]string{}, roots: map[string]string{}}
	k.render(values)
	return k, k.startMissing(nil)
}

func TestDefaultsNeedNoLogin(t *testing.T) {
	k, _ := install(t, "replicas=1", map[string]map[string]string{})
	await(t, http.DefaultClient, "http://"+k.address("mq-polylog-0", "15672")+"/v1/queues", http.StatusOK, "[]")
}

func TestThreePodsFormACluster(t *testing.T) {
	ca, err := pki.New(t.TempDir())
	check(t, err)
	read := func(name string) string {
		text, err := os.ReadFile(ca.Path(name))
		check(t, err)
		return string(text)
	}
	k, pods := install(t, everything, map[string]map[string]string{
		"admin":       {"username": "ann", "password": "pass:word"},
		"certificate": {"tls.crt": read("server"), "tls.key": read("server-key")},
		"aws":         {"key": strings.Repeat("ab", 32)},
	})
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: ca.Client()}}
	for i := range pods {
		pod := fmt.Sprint("mq-polylog-", i)
		await(t, client, "http://"+k.address(pod, "15672")+"/readyz?for=consumers", http.StatusOK, "ok")
		await(t, client, "https://ann:pass%3Aword@"+k.address(pod, "15671")+"/v1/cluster", http.StatusOK, `"health": "ok"`)
		await(t, client, "https://"+k.address(pod, "15671")+"/v1/queues", http.StatusUnauthorized, "")
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(k.address("mq-polylog-1", "9093")), kgo.DialTLSConfig(ca.Client()),
		kgo.SASL(plain.Auth{User: "ann", Pass: "pass:word"}.AsMechanism()),
		kgo.AllowAutoTopicCreation(), kgo.RecordDeliveryTimeout(2*time.Minute))
	check(t, err)
	defer producer.Close()
	check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	if brokers := producer.DiscoveredBrokers(); len(brokers) != 3 {
		t.Errorf("Kafka clients see %d brokers", len(brokers))
	}
	check(t, pods[0].Process.Kill())
	check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
}

// TestScalesUpAndDown: new pods join without a restart of the others, and the hook of a scale-down
// returns only when the pods that go are retired.
func TestScalesUpAndDown(t *testing.T) {
	t.Parallel()
	const values = `insecure=false,firstUser.existingSecret=admin,settings.data\.shards=2,`
	k, pods := install(t, values+"replicas=3", map[string]map[string]string{"admin": {"username": "ann", "password": "secret"}})
	at := func(pod int) string { return "http://ann:secret@" + k.address(fmt.Sprint("mq-polylog-", pod), "15672") }
	await(t, http.DefaultClient, at(0)+"/v1/cluster", http.StatusOK, `"health": "ok"`)
	template := k.set.Spec.Template
	k.render(values + "replicas=4")
	if !reflect.DeepEqual(template, k.set.Spec.Template) {
		t.Error("scaling changes the pods' template, and so restarts them")
	}
	pods = k.startMissing(pods)
	await(t, http.DefaultClient, at(3)+"/metrics", http.StatusOK, `polylog_cluster_shards{role="leader"} 2`)

	k.render(values + "replicas=3,scaleDownFrom=4")
	for range 2 { // Kubernetes may run a hook again
		check(t, k.start("hook", &k.hook.Spec.Template.Spec).Wait())
	}
	_ = pods[3].Wait() // a retired node exits with an error
	await(t, http.DefaultClient, at(0)+"/metrics", http.StatusOK, `polylog_cluster_nodes{state="alive"} 3`)
	await(t, http.DefaultClient, at(0)+"/v1/health?checks=cluster,placement", http.StatusOK, "3 nodes")
}
