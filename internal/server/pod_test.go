package server

import (
	"testing"
	"time"
)

func TestOnlyAPodsOwnNameIsAwaited(t *testing.T) {
	for address, want := range map[string]string{
		"mq-0.mq-nodes.prod.svc:7633":               "mq-0.mq-nodes.prod.svc",
		"mq-0.mq-nodes.prod.svc.cluster.local:7633": "mq-0.mq-nodes.prod.svc.cluster.local",
		"mq-1.mq-nodes.prod.svc:7633":               "",
		"mq-0.prod.svc.cluster.local:7633":          "", // a Service with an address of its own
		"mq-0.example.com:7633":                     "",
		"10.0.0.1:7633":                             "",
		"":                                          "",
	} {
		if got := podName(address, "mq-0"); got != want {
			t.Errorf("%q: got %q, want %q", address, got, want)
		}
	}
}

func TestOneStaleCacheProlongsTheWait(t *testing.T) {
	ticks, giveUp := make(chan time.Time), make(chan struct{})
	close(ticks)
	answers := 0
	holds := func() bool {
		answers++
		return answers > 20 || answers%2 == 0
	}
	if !awaitSteadily(holds, ticks, giveUp) || answers != 19+podNameAnswers {
		t.Errorf("the wait has ended after %d answers", answers)
	}
	close(giveUp)
	if awaitSteadily(func() bool { return false }, nil, giveUp) {
		t.Error("a name that never resolves has passed")
	}
}
