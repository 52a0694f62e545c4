package health

import "time"

const (
	// Interval is the time between two periodic judgements.
	Interval = 15 * time.Second
	// LossTime is how long a loss warns.
	LossTime = time.Hour
	// NoteTime is how long a removal from an account leaves a note.
	NoteTime = 24 * time.Hour
	// MaxRules bounds the rules of a vhost.
	MaxRules = 500
	// MaxRuleText bounds a rule's reason and each of its names, in bytes.
	MaxRuleText = 1024

	// sampleGap is how far apart two observations of a reader must be to show progress, unless its limit is shorter.
	sampleGap = 10 * time.Second
	// drainTime is how soon a shrinking backlog must be gone for its reader to count as catching up.
	drainTime = time.Hour
	// forgetTime is how long the history outlasts the observations of an object, as during an election.
	forgetTime = 2 * time.Minute
	// minFailures is how many messages must fail in a row to show that all do. Fewer happen by chance in a quiet queue.
	minFailures = 5
	// minReturns is how often members must return to a group that stands still to show a crash loop, not a deployment.
	minReturns = 2
	// loopPause is the longest time between two redeliveries that one requeued message explains.
	loopPause = time.Minute
	// maxMarks bounds the marks of one backlog.
	maxMarks = 64
	// maxKeys bounds the unroutable keys that are followed in one exchange.
	maxKeys = 8
	// maxVanished bounds the backlogs of deleted logs that the history keeps.
	maxVanished = 1000
	// maxNamed bounds the findings in a check's message, and the sources in a finding's evidence.
	maxNamed = 3
)
