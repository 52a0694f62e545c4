package mirror

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/schemas"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
)

// Spec is the definition of a mirror. Its JSON form is the job's spec, and holds secrets.
type Spec struct {
	Source source.Address `json:"source"`
	// Topics and Groups are regular expressions that match whole names. An empty Groups copies no
	// offsets.
	Topics string `json:"topics"`
	Groups string `json:"groups,omitempty"`
	// FillGroups gives a group that is in use here the source's offsets for the partitions in which it has none.
	FillGroups bool `json:"fill_groups,omitempty"`
	// Registry is the source's schema registry, or nil.
	Registry *schemas.Address `json:"registry,omitempty"`
	ACLs     bool             `json:"acls,omitempty"`
	// ACLUsers is a regular expression for the whole names of the users to whom copied ACLs may grant rights.
	ACLUsers string `json:"acl_users,omitempty"`
	// RetentionMs is the retention.ms of the copies. If it is 0, their log start follows the source's.
	RetentionMs int64 `json:"retention_ms,omitempty"`
	// BytesPerSecond limits what each node fetches, unless it is 0.
	BytesPerSecond int64 `json:"bytes_per_second,omitempty"`
	// IntervalMs is the pause between the controller's rounds, or 0 for DefaultInterval.
	IntervalMs int64 `json:"interval_ms,omitempty"`
	// Switch is what the operator has asked for all topics.
	Switch Switch `json:"switch,omitempty"`
	// AcceptedRollback is the Rollback.At that the operator has accepted last, or 0.
	AcceptedRollback int64 `json:"accepted_rollback,omitempty"`
}

// Switch is a way to end a mirror.
type Switch string

// The switches.
const (
	NoSwitch Switch = ""
	Promote  Switch = "promote"
	Failover Switch = "failover"
)

// SpecOf decodes a mirror's definition.
func SpecOf(j *job.Job) (*Spec, error) {
	s := new(Spec)
	if json.Unmarshal(j.Spec, s) != nil { // the error could quote a secret
		return nil, fmt.Errorf("the definition of the mirror %q cannot be read", j.Name)
	}
	return s, nil
}

// Encode returns the job's spec.
func (s *Spec) Encode() []byte {
	encoded, _ := json.Marshal(s) // it has only text and numbers
	return encoded
}

// Interval returns the pause between the controller's rounds.
func (s *Spec) Interval() time.Duration {
	return cmp.Or(time.Duration(s.IntervalMs)*time.Millisecond, DefaultInterval)
}

// Check returns what is wrong with a definition, without connecting to the source.
func (s *Spec) Check() error {
	switch {
	case len(s.Source.Servers) == 0 || slices.Contains(s.Source.Servers, ""):
		return errors.New("a mirror needs the address of its source, as host:port")
	case slices.ContainsFunc(s.Source.Servers, func(a string) bool { return strings.Contains(a, "@") }):
		return errors.New("the source's address must not contain a login: give the user and password separately")
	case s.ACLs && s.ACLUsers == "":
		return errors.New("the source's ACLs would give rights to the users here that have the same names: " +
			"name those that are the same at both sites with --acl-users, such as 'billing|shop-.*', or '.*' for all")
	case !s.ACLs && s.ACLUsers != "":
		return errors.New("--acl-users needs --acls")
	case s.FillGroups && s.Groups == "":
		return errors.New("--fill-groups needs a pattern in --groups")
	case s.RetentionMs < -1:
		return errors.New("the retention must be positive, or -1 for no limit")
	case s.BytesPerSecond < 0:
		return errors.New("the rate must not be negative")
	case s.IntervalMs != 0 && (s.IntervalMs < MinInterval.Milliseconds() || s.IntervalMs > time.Hour.Milliseconds()):
		return fmt.Errorf("the interval must be between %v and one hour", MinInterval)
	}
	_, err := s.selection()
	return err
}

// Succeed prepares a definition to replace that of an existing mirror, or returns why it cannot.
func (s *Spec) Succeed(j *job.Job) error {
	old, err := SpecOf(j)
	if err != nil {
		return err
	}
	if (s.RetentionMs == 0) != (old.RetentionMs == 0) {
		return errors.New("whether a mirror has a retention of its own is fixed when it is created")
	}
	s.Switch, s.AcceptedRollback = old.Switch, old.AcceptedRollback
	return nil
}

// selection says which topics and groups a mirror copies, and for which users it copies grants.
type selection struct {
	topics, groups, users *regexp.Regexp
	allUsers              bool
}

func (s *Spec) selection() (sel selection, err error) {
	if sel.topics, err = wholeNames(s.Topics); err != nil {
		return sel, fmt.Errorf("the pattern for topics: %w", err)
	}
	if sel.groups, err = wholeNames(s.Groups); err != nil {
		return sel, fmt.Errorf("the pattern for groups: %w", err)
	}
	if sel.users, err = wholeNames(s.ACLUsers); err != nil {
		return sel, fmt.Errorf("the pattern for users: %w", err)
	}
	sel.allUsers = s.ACLUsers == allUsers
	return sel, nil
}

func wholeNames(pattern string) (*regexp.Regexp, error) {
	if _, err := regexp.Compile(pattern); err != nil {
		return nil, err
	}
	return regexp.Compile("^(?s:" + pattern + ")$")
}

// topic reports whether a topic is copied. Kafka's own topics start with two underscores, and not
// all of them are marked as internal.
func (s selection) topic(name source.Name) bool {
	return !strings.HasPrefix(name.Topic, "__") && s.topics.MatchString(name.Topic)
}
