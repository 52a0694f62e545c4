package main

import (
	"strings"
	"testing"
	"time"
)

// TestShovel: a shovel moves messages between queues until it is deleted.
func TestShovel(t *testing.T) {
	p := start(t)
	p.want("queue create from", "")
	p.want("queue create to --argument x-max-length=5", "")
	p.want("shovel set back src-uri=amqp:// src-queue=from dest-uri=amqp:// dest-queue=to reconnect-delay=1", "", "shovel back set")
	for began := time.Now(); ; <-time.After(5 * time.Millisecond) {
		out, errs, _ := p.run("", "shovel", "list")
		if strings.Contains(out, "running") && strings.Contains(out, "amqp://") {
			break
		}
		if time.Since(began) > time.Minute {
			t.Fatalf("it does not run: %s%s", out, errs)
		}
	}
	for want, line := range map[string]string{
		"Cannot specify 'dest-exchange' and 'dest-queue'": "shovel set other src-uri=amqp:// src-queue=from dest-uri=amqp:// dest-queue=to dest-exchange=x",
		"unknown parameter: 'other'":                      "shovel delete other",
		"not name=value":                                  "shovel set other x",
	} {
		if _, errs, code := p.run("", strings.Fields(line)...); code == 0 || !strings.Contains(errs, want) {
			t.Errorf("polylog %s: exit %d, %s", line, code, errs)
		}
	}
	p.want("shovel delete back", "", "shovel back deleted")
	if out, _, _ := p.run("", "shovel", "list", "-o", "json"); out != "[]\n" {
		t.Errorf("left: %s", out)
	}
}
