package upgrade

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// This file reads the objects of feature level 4, and continues their work.

// hasLevel4 reports whether a release's folders are at feature level 4 or above.
func hasLevel4(release string) bool {
	return hasLevel3(release) && filepath.Base(release) != "3c981189"
}

// healthRules describes the expectations and mutes.
func (n *node) healthRules() (all []string) {
	n.t.Helper()
	var rules []apitypes.HealthRule
	n.do("GET /v1/health/rules", nil, &rules)
	for _, r := range rules {
		all = append(all, fmt.Sprintf("%s/%s: mute %q, max lag %q, reason %q, temporary: %t",
			r.Kind, r.Name, r.Mute, r.MaxLag, r.Reason, !r.Until.IsZero()))
	}
	return all
}

// mqttSessions returns the sessions without their times.
func (n *node) mqttSessions() any {
	n.t.Helper()
	var page struct{ Sessions []any }
	n.do("GET /v1/mqtt/sessions", nil, &page)
	for _, s := range page.Sessions {
		without(s, "since")
	}
	return page.Sessions
}

// retainedMessages returns the topic and the payload of each.
func (n *node) retainedMessages() (all []string) {
	n.t.Helper()
	var page apitypes.RetainedMessages
	n.do("GET /v1/mqtt/retained", nil, &page)
	for _, m := range page.Messages {
		all = append(all, m.Topic+" "+m.Preview)
	}
	return all
}

// awaitWills waits for the wills that were due half an hour after the folder was written.
func (n *node) awaitWills() {
	n.t.Helper()
	n.await("the retained wills", "[new/status gone old/status gone]", func() string {
		return fmt.Sprint(slices.DeleteFunc(n.retainedMessages(), func(m string) bool { return !strings.Contains(m, "/status") }))
	})
}

// continueLevel4 retracts the maximum from a rebuilt table, reads a captured one, and checks that an accepted
// undecodable record causes no warning.
func (n *node) continueLevel4(era string) {
	n.t.Helper()
	n.selects("SELECT * FROM "+era+"_best;", `["vase",30]`)
	n.execute("INSERT INTO " + era + "_bids VALUES (2, 'vase', 5); FLUSH;")
	n.selects("SELECT * FROM "+era+"_best;", `["vase",10]`)
	n.selects("SELECT * FROM "+era+"_trips;", `[1,10] [2,25]`)
	n.warns("DESCRIBE "+era+"_clean EXTENDED;", "")
}
