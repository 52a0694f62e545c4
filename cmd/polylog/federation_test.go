package main

import (
	"strings"
	"testing"
	"time"
)

// TestFederation defines an upstream, has a link fetch from it, and deletes both.
func TestFederation(t *testing.T) {
	p := start(t)
	p.want("vhost create other", "")
	p.want("permission set guest --vhost other", "")
	p.want("exchange create x --type topic", "")
	p.want("federation set up uri=amqp:///other reconnect-delay=1", "", "upstream up set")
	p.want("policy set fetch ^x$ --apply-to exchanges federation-upstream=up", "")
	for began := time.Now(); ; <-time.After(5 * time.Millisecond) {
		out, errs, _ := p.run("", "federation", "list")
		if strings.Contains(out, "running") && strings.Contains(out, "amqp:///other") {
			break
		}
		if time.Since(began) > time.Minute {
			t.Fatalf("no link runs: %s%s", out, errs)
		}
	}
	for want, line := range map[string]string{
		`Key "uri" not found in other`: "federation set other expires=5",
		"not name=value":               "federation set other x",
	} {
		if _, errs, code := p.run("", strings.Fields(line)...); code == 0 || !strings.Contains(errs, want) {
			t.Errorf("polylog %s: exit %d, %s", line, code, errs)
		}
	}
	if _, _, code := p.run("", "federation", "delete", "nowhere"); code == 0 {
		t.Error("an upstream that there is not was deleted")
	}
	p.want("federation delete up", "", "upstream up deleted")
	for began := time.Now(); ; <-time.After(5 * time.Millisecond) {
		if out, _, _ := p.run("", "federation", "list", "-o", "json"); out == "[]\n" {
			break
		}
		if time.Since(began) > time.Minute {
			t.Fatal("the link stays")
		}
	}
}
