package ignored

import (
	"encoding/json"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Settings yields names and values.
type Settings = iter.Seq2[string, string]

type settingID struct {
	scope Scope
	name  string
}

var bySetting = sync.OnceValue(func() map[settingID][]*rule {
	all := map[settingID][]*rule{}
	for i := range rules {
		for name := range strings.FieldsSeq(rules[i].names) {
			id := settingID{rules[i].scope, name}
			all[id] = append(all[id], &rules[i])
		}
	}
	return all
})

// Check returns a sentence for each setting that has no effect, sorted and without a full stop.
func Check(scope Scope, settings Settings, f Facts) (warnings []string) {
	for name, value := range settings {
		for _, r := range bySetting()[settingID{scope, name}] {
			if value != "" && (r.when.holds == nil || r.when.holds(value, f)) {
				warnings = append(warnings, name+" has no effect, because "+r.why)
			}
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

// InTable yields the fields of an AMQP table. A value that is no text, integer or boolean is "?".
func InTable(t route.Table) Settings {
	return func(yield func(string, string) bool) {
		for name, v := range t.All() {
			value := "?"
			if text, ok := v.Text(); ok {
				value = text
			} else if b, ok := v.Bool(); ok {
				value = strconv.FormatBool(b)
			} else if n, ok := v.Integer(); ok {
				value = strconv.FormatInt(n, 10)
			}
			if !yield(string(name), value) {
				return
			}
		}
	}
}

// InConfig yields a topic's own settings, and the defaults that they do not replace.
func InConfig(own, defaults []topic.Config) Settings {
	all := map[string]string{}
	for _, c := range slices.Concat(defaults, own) {
		all[c.Name] = c.Value
	}
	return maps.All(all)
}

// InProtocolAttributes yields the SQS and Kinesis attributes of a queue or stream, by Amazon's names
// (docs/format/sqs.md, docs/format/kinesis.md).
func InProtocolAttributes(encoded []byte) Settings {
	var stored struct {
		Attributes map[string]string
		Kinesis    struct {
			Policy    string
			KeyID     string `json:"key-id"`
			Consumers []struct{ Policy string }
		}
	}
	all := map[string]string{}
	if len(encoded) > 0 && json.Unmarshal(encoded, &stored) == nil {
		all["KeyId"], all["Policy"] = stored.Kinesis.KeyID, stored.Kinesis.Policy
		maps.Copy(all, stored.Attributes)
		for _, c := range stored.Kinesis.Consumers {
			all["Policy"] += c.Policy
		}
	}
	return maps.All(all)
}

// maxLogged bounds the warnings that a node logs, since each of many temporary queues may have one.
const maxLogged = 1000

// Log logs each warning about an object once. The zero value is ready, and safe for concurrent use.
type Log struct {
	mu     sync.Mutex
	logged map[[3]string]bool
}

// Report logs the warnings that are new. object names a kind and a name, such as "queue orders".
func (l *Log) Report(to *slog.Logger, tenant, object string, warnings []string) {
	if len(warnings) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.logged == nil {
		l.logged = map[[3]string]bool{}
	}
	tenant = route.TenantName(tenant)
	for _, w := range warnings {
		id := [3]string{tenant, object, w}
		if l.logged[id] || len(l.logged) == maxLogged {
			continue
		}
		l.logged[id] = true
		to.Warn("a setting has no effect", "vhost", tenant, "object", object, "detail", w)
		if len(l.logged) == maxLogged {
			to.Warn("further settings without effect are not logged; the descriptions of their objects show them")
		}
	}
}
