package health

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// Code names a symptom. Codes are a public interface: they are never renamed.
type Code string

// Scope says who has to act on a finding.
type Scope string

// The scopes. Only findings of the broker can be critical.
const (
	Broker      Scope = "broker"
	Application Scope = "application"
)

// CheckInfo describes a check.
type CheckInfo struct {
	Name  string
	Scope Scope
	// whole is set if the check has few findings, so that its message has them all.
	whole bool
}

// Checks lists all checks, in the order in which they are reported. Scripts fail on the warnings of a check that they
// name, so a new kind of warning needs a new check.
var Checks = []CheckInfo{
	{"ready", Broker, true},
	{"disk", Broker, true},
	{"memory", Broker, true},
	{"cluster", Broker, true},
	{"nodes", Broker, false},
	{"placement", Broker, false},
	{"records", Broker, false},
	{"clock", Broker, true},
	{"tier", Broker, true},
	{"backup", Broker, true},
	{"certificates", Broker, true},
	{"schemas", Broker, true},
	{"log", Broker, true},
	{"queries", Application, false},
	{"mirrors", Application, false},
	{"connectors", Application, false},
	{"shovels", Application, false},
	{"federation", Application, false},
	{"redrives", Application, false},
	{"permissions", Application, false},
	{"queues", Application, false},
	{"lag", Application, false},
	{"losses", Application, false},
	{"dead-letters", Application, false},
	{"flows", Application, false},
}

// CheckNames returns the names of Checks.
func CheckNames() (names []string) {
	for _, c := range Checks {
		names = append(names, c.Name)
	}
	return names
}

func checkNamed(name string) CheckInfo {
	return Checks[slices.IndexFunc(Checks, func(c CheckInfo) bool { return c.Name == name })]
}

// Entry describes a code for some kinds of objects.
type Entry struct {
	Code  Code
	Kinds []Kind
	// Check is "" for the kind Check, whose object names the check.
	Check string
	// Severity is the usual one. The judge lowers a warning that needs no action to a note, and an expectation raises
	// a note to a warning.
	Severity Severity
	// Harm does not depend on the cause, so that a finding keeps its series in the metrics.
	Harm apitypes.Harm
	// Meaning is one sentence. In Remedy, OBJECT stands for the words that name the object in a command.
	Meaning, Remedy string
}

// Scope returns the scope of the entry's findings.
func (e *Entry) Scope() Scope {
	if e.Check == "" {
		return Broker
	}
	return checkNamed(e.Check).Scope
}

// Catalogue lists all codes, in the order of their checks.
var Catalogue = slices.Concat(brokerCodes, applicationCodes)

type entryKey struct {
	code Code
	kind Kind
}

var entries = func() map[entryKey]*Entry {
	all := map[entryKey]*Entry{}
	for i := range Catalogue {
		for _, kind := range Catalogue[i].Kinds {
			all[entryKey{Catalogue[i].Code, kind}] = &Catalogue[i]
		}
	}
	return all
}()

// entryOf returns the entry of an observed code. One that the catalogue lacks is a bug in a collector. It is reported
// as a check without a result, because a judgement must neither stop the server nor hide a problem.
func entryOf(code Code, kind Kind) *Entry {
	if e := entries[entryKey{code, kind}]; e != nil {
		return e
	}
	e := *entries[entryKey{Unknown, Check}]
	e.Check = "ready"
	return &e
}

// SeverityOf returns the highest severity that the catalogue gives to some conditions, whatever the rules say.
func SeverityOf(conditions []Condition) (worst Severity) {
	for i := range conditions {
		worst = max(worst, entryOf(conditions[i].Code, conditions[i].Object.Kind).Severity)
	}
	return worst
}

// CauseInfo describes a cause of ReaderBehind. Its texts are as in Entry.
type CauseInfo struct {
	Cause           Cause
	Meaning, Remedy string
}

const ifIntended = "If that is intended, run: polylog health expect OBJECT --max-lag DURATION"

// These remedies replace those of the cause or the code where the evidence says more.
const (
	poisonRemedy = "Find out in the workers' log why the message at that offset fails. " +
		"A delivery limit and a dead-letter target would move such messages aside. " + ifIntended
	// recordRemedy keeps TOPIC, PARTITION and OFFSET only for a user who may not know the topic.
	recordRemedy = "Look at the consumer's log, and restart it. If it stops again, a record at or soon after that offset may be the cause: " +
		"see it with 'polylog consume TOPIC -p PARTITION -o OFFSET -n 1'. To skip one, stop the group and run " +
		"'polylog group seek GROUP --topic TOPIC -p PARTITION --shift 1'. " + ifIntended
	pendingRemedy = "Check that the consumers send XACK. If that client has gone or changed its name, take over its entries with XAUTOCLAIM. " + ifIntended
	trimRemedy    = "Raise the MAXLEN or lower the MINID with which the stream is trimmed, or lengthen its retention if it has one. " +
		"Or make the group keep up and send XACK. Send the lost entries again if they matter."
)

// ReaderCauses lists the causes of ReaderBehind. If a reader's partitions differ, the earliest one is reported.
var ReaderCauses = []CauseInfo{
	{
		OpenTransaction, "The reader waits at the last stable offset.",
		"Make the producer commit or abort its transaction, or stop it and let the transaction time out.",
	},
	{
		Unassigned, "A group that assigns its own partitions ignores added ones (check `flows`, or `lag` with a limit).",
		"Assign the added partitions to a consumer, or restart the consumers so that they find them. " + ifIntended,
	},
	{NoConsumer, "There is no member, subscription or recent receive.", "Start the consumers, or delete what is no longer used. " + ifIntended},
	{
		Failing, "For the limit, all deliveries or one message's were rejected, expired or repeated, at least five times.",
		"Look at the workers' log, and at the services that they call. More workers will not help. " + ifIntended,
	},
	{
		Hung, "Consumers commit or acknowledge nothing, or nothing of the oldest message group, or one keeps a message for the limit.",
		"Look at the consumer's log, and restart it. " + ifIntended,
	},
	{TooSlow, "The reader makes progress, but its messages do not get younger.", "Add consumers, or make them faster."},
	{NotKnown, "This node has seen the backlog only once.", "Ask again in 15 seconds."},
	{CatchingUp, "The age of the oldest message falls, or the backlog will be gone within an hour. This is a note.", "Wait until the reader has caught up."},
}

func rankOf(c Cause) int {
	return slices.IndexFunc(ReaderCauses, func(x CauseInfo) bool { return x.Cause == c })
}

const (
	risk    apitypes.Harm = ""
	lagging               = apitypes.HarmLag
	stopped               = apitypes.HarmStopped
	loss                  = apitypes.HarmLoss
)

func on(kinds ...Kind) []Kind { return kinds }
