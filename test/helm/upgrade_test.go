package helm

import (
	"io"
	"net"
	"net/http"
	"testing"
)

// TestUpgradeWaitsForPods: the hook waits for a pod that is not ready, and ignores the last pod.
func TestUpgradeWaitsForPods(t *testing.T) {
	t.Parallel()
	k, pods := install(t, `replicas=3,insecure=false,upgradeWait=always,settings.data\.shards=2,firstUser.existingSecret=admin`,
		map[string]map[string]string{"admin": {"username": "ann", "password": "secret"}})
	await(t, http.DefaultClient, "http://ann:secret@"+k.address("mq-polylog-0", "15672")+"/v1/cluster", http.StatusOK, `"health": "ok"`)
	check(t, pods[1].Process.Kill())
	_ = pods[1].Wait() // it was killed

	// A stand-in for the pod shows that the hook keeps asking.
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", k.address("mq-polylog-1", "15672"))
	check(t, err)
	probed, ended := make(chan struct{}), make(chan error, 1)
	standIn := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case probed <- struct{}{}:
		case <-r.Context().Done():
		}
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = io.WriteString(w, "the node is behind")
	})}
	defer standIn.Close()
	go func() { _ = standIn.Serve(l) }()
	hook := k.start("hook", &k.hook.Spec.Template.Spec)
	go func() { ended <- hook.Wait() }()
	for range 2 {
		select {
		case <-probed:
		case err := <-ended:
			t.Fatalf("the hook has ended while a pod is down: %v", err)
		}
	}
	check(t, standIn.Close())
	k.start("mq-polylog-1", &k.set.Spec.Template.Spec)
	check(t, <-ended)

	check(t, pods[2].Process.Kill())
	check(t, k.start("hook", &k.hook.Spec.Template.Spec).Wait())
}
