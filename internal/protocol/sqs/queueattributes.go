package sqs

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Names of attributes of queues that the code itself looks at.
const (
	delaySeconds      = "DelaySeconds"
	maximumSize       = "MaximumMessageSize"
	retentionPeriod   = "MessageRetentionPeriod"
	receiveWait       = "ReceiveMessageWaitTimeSeconds"
	visibilityTimeout = "VisibilityTimeout"
	policy            = "Policy"
	redrivePolicy     = "RedrivePolicy"
	allowPolicy       = "RedriveAllowPolicy"
	fifoQueue         = "FifoQueue"
	contentBased      = "ContentBasedDeduplication"
	scope             = "DeduplicationScope"
	throughputLimit   = "FifoThroughputLimit"
	masterKey         = "KmsMasterKeyId"
	reusePeriod       = "KmsDataKeyReusePeriodSeconds"
	managedKey        = "SqsManagedSseEnabled"

	perGroup           = "messageGroup"
	defaultReusePeriod = "300"
)

// queueAttr is a row of the table of the attributes of queues.
type queueAttr struct {
	name string
	// fallback is the default value; the attribute is not shown if it is
	// "".
	fallback string
	// fifo is true for an attribute that only FIFO queues have.
	fifo bool
	// valid validates a value. It is nil for a read-only attribute.
	valid func(string) bool
	// canonical converts a value to the canonical form in which it is stored and compared. It
	// is nil if values need no conversion.
	canonical func(string) string
}

var queueAttrs = []queueAttr{
	{name: delaySeconds, fallback: "0", valid: between(0, maxDelay), canonical: decimal},
	{name: maximumSize, fallback: "1048576", valid: between(1024, maxMessage), canonical: decimal},
	{name: retentionPeriod, fallback: "345600", valid: between(60, 1_209_600), canonical: decimal},
	{name: receiveWait, fallback: "0", valid: between(0, maxWait), canonical: decimal},
	{name: visibilityTimeout, fallback: "30", valid: between(0, maxVisibility), canonical: decimal},
	{name: policy, valid: isJSONObject, canonical: compactJSON},
	{name: redrivePolicy, valid: func(string) bool { return true }, canonical: canonicalRedrive}, // validated by parseRedrive
	{name: allowPolicy, valid: isAllowPolicy, canonical: compactJSON},
	{name: masterKey, valid: func(s string) bool { return len(s) <= 2048 }},
	{name: reusePeriod, valid: between(60, 86_400), canonical: decimal},
	{name: managedKey, fallback: "false", valid: oneOf("true", "false"), canonical: strings.ToLower}, // Amazon's default is true, but nothing is encrypted
	{name: fifoQueue, fifo: true, valid: oneOf("true"), canonical: strings.ToLower},
	{name: contentBased, fallback: "false", fifo: true, valid: oneOf("true", "false"), canonical: strings.ToLower},
	{name: scope, fallback: "queue", fifo: true, valid: oneOf("queue", perGroup)},
	{name: throughputLimit, fallback: "perQueue", fifo: true, valid: oneOf("perQueue", "perMessageGroupId")},
	{name: "ApproximateNumberOfMessages"},
	{name: "ApproximateNumberOfMessagesNotVisible"},
	{name: "ApproximateNumberOfMessagesDelayed"},
	{name: "CreatedTimestamp"},
	{name: "LastModifiedTimestamp"},
	{name: "QueueArn"},
}

func attributeOf(name string) *queueAttr {
	for i := range queueAttrs {
		if queueAttrs[i].name == name {
			return &queueAttrs[i]
		}
	}
	return nil
}

func between(low, high int64) func(string) bool {
	return func(s string) bool {
		n, err := strconv.ParseInt(s, 10, 64)
		return err == nil && n >= low && n <= high
	}
}

func oneOf(words ...string) func(string) bool {
	return func(s string) bool { return slices.Contains(words, s) }
}

// isJSONObject reports whether s, which must be trimmed, is a JSON object.
func isJSONObject(s string) bool { return strings.HasPrefix(s, "{") && json.Valid([]byte(s)) }

// The canonical functions. Each returns an invalid value unchanged.

func decimal(s string) string {
	if n, err := strconv.ParseInt(s, 10, 64); err == nil {
		return strconv.FormatInt(n, 10)
	}
	return s
}

func compactJSON(s string) string {
	var b bytes.Buffer
	if json.Compact(&b, []byte(s)) != nil {
		return s
	}
	return b.String()
}

func canonicalRedrive(s string) string {
	if p, _ := parseRedrive(s); p != nil {
		return p.String()
	}
	return s
}

// canonical returns the canonical form of an attribute's value.
func canonical(name, value string) string {
	if row := attributeOf(name); row != nil && row.canonical != nil {
		return row.canonical(value)
	}
	return value
}

// named returns the canonical value that a request gives an attribute, and whether it gives one.
func named(all []queueAttribute, name string) (value string, ok bool) {
	for _, a := range slices.Backward(all) {
		if a.Name == name {
			return canonical(name, a.Value), true
		}
	}
	return "", false
}

// shown returns a settable attribute's value as reported to clients, "" if it is hidden.
// Earlier releases stored values without canonicalizing them.
func (c *Config) shown(name string) string {
	hasKey := c.Attributes[masterKey] != ""
	switch {
	case name == managedKey && hasKey:
		return "false"
	case name == reusePeriod && hasKey:
		return cmp.Or(canonical(name, c.Get(name)), defaultReusePeriod)
	case name == reusePeriod:
		return ""
	}
	return canonical(name, c.Get(name))
}

// matches returns nil if the attributes of a repeated CreateQueue equal the queue's.
func (c *Config) matches(all []queueAttribute) error {
	for _, a := range all {
		have := c.shown(a.Name)
		if a.Name == reusePeriod { // compared even while it is hidden
			have = cmp.Or(canonical(a.Name, c.Get(a.Name)), defaultReusePeriod)
		}
		switch row := attributeOf(a.Name); {
		case row == nil || row.valid == nil:
			return errAttributeName.Say("Unknown Attribute %s.", a.Name)
		case a.Name == managedKey && canonical(a.Name, a.Value) == "true" && c.Attributes[managedKey]+c.Attributes[masterKey] == "":
			// The request names Amazon's default, which this queue would have there.
		case canonical(a.Name, a.Value) != have:
			return errQueueExists.Say("A queue already exists with the same name and a different value for attribute %s", a.Name)
		}
	}
	return nil
}

// set sets attributes of a queue. The type of a queue is chosen when it is created.
func (c *Config) set(all []queueAttribute, creating bool) error {
	if c.Attributes == nil {
		c.Attributes = map[string]string{}
	}
	if err := c.chooseEncryption(all); err != nil {
		return err
	}
	for _, a := range all {
		a.Value = canonical(a.Name, a.Value)
		if err := c.check(a, creating); err != nil {
			return err
		}
		c.Attributes[a.Name] = a.Value
		if a.Value == "" {
			delete(c.Attributes, a.Name)
		}
	}
	if c.Get(throughputLimit) == "perMessageGroupId" && c.Get(scope) != perGroup {
		return errValue.Say("The perMessageGroupId value is allowed only when the value for DeduplicationScope is messageGroup.")
	}
	return nil
}

// check returns nil if the queue can have an attribute, which is in its canonical spelling.
func (c *Config) check(a queueAttribute, creating bool) error {
	switch row := attributeOf(a.Name); {
	case row == nil || row.valid == nil:
		return errAttributeName.Say("Unknown Attribute %s.", a.Name)
	case row.fifo && !c.FIFO() && (a.Name == scope || a.Name == throughputLimit):
		return errAttributeName.Say("You can specify the %s only when FifoQueue is set to true.", a.Name)
	case row.fifo && !c.FIFO():
		return errAttributeName.Say("Unknown Attribute %s.", a.Name)
	case a.Name == fifoQueue && !creating && a.Value != "true":
		return errAttributeValue.Say("Invalid value for the parameter %s. Reason: Modifying queue type is not supported.", a.Name)
	case a.Name == redrivePolicy:
		_, err := parseRedrive(a.Value)
		return err
	case !row.valid(a.Value) && (a.Value != "" || row.fallback != ""):
		return errAttributeValue.Say("Invalid value for the parameter %s.", a.Name)
	}
	return nil
}

// chooseEncryption disables the type of encryption (KMS or SQS-managed) that a request replaces
// with the other. Removing a KMS key does not turn SQS-managed encryption back on.
func (c *Config) chooseEncryption(all []queueAttribute) error {
	key, _ := named(all, masterKey)
	switch managed, _ := named(all, managedKey); {
	case managed == "true" && key != "":
		return errAttributeName.Say("You can use one type of server-side encryption (SSE) at one time. You can either enable KMS SSE or SQS SSE.")
	case managed == "true":
		delete(c.Attributes, masterKey)
	case key != "" || c.Attributes[masterKey] != "":
		c.Attributes[managedKey] = "false"
	}
	return nil
}

// tolerateProtections handles the attributes that promise a protection which the server lacks.
func (r *request) tolerateProtections(all []queueAttribute) error {
	for _, a := range all {
		problem := aws.NoEncryption
		switch {
		case a.Name == policy && a.Value != "":
			problem = aws.NoPolicies
		case a.Name == masterKey && a.Value != "", a.Name == managedKey && strings.EqualFold(a.Value, "true"):
		default:
			continue
		}
		if err := r.Tolerate("sqs", problem, errAttributeValue.Say("Invalid value for the parameter %s.", a.Name)); err != nil {
			return err
		}
	}
	return nil
}

// shownConfig returns a queue's Config as the caller sees it. A strict server claims no encryption, even if
// it was set.
func (r *request) shownConfig(q Queue) *Config {
	c := q.Config()
	if r.Strict() {
		c = c.Clone()
		if c.Attributes == nil {
			c.Attributes = map[string]string{}
		}
		c.Attributes[managedKey] = "false"
	}
	return c
}

// RedrivePolicy dead-letters messages that are received too often.
type RedrivePolicy struct {
	// Target is the ARN of the queue that they go to.
	Target string
	// MaxReceives is how often a message may be received before it is dead-lettered, 1 to 1000.
	MaxReceives int64
}

// String returns the policy as Amazon writes it.
func (p *RedrivePolicy) String() string {
	b, _ := json.Marshal(struct { // cannot fail: only a string and a number
		Target string `json:"deadLetterTargetArn"`
		Max    int64  `json:"maxReceiveCount"`
	}{p.Target, p.MaxReceives})
	return string(b)
}

// parseRedrive parses a redrive policy, and returns nil for "". The member maxReceiveCount may
// be a number or a string.
func parseRedrive(text string) (*RedrivePolicy, error) {
	if text == "" {
		return nil, nil
	}
	var p struct {
		Target string          `json:"deadLetterTargetArn"`
		Max    json.RawMessage `json:"maxReceiveCount"`
	}
	refuse := func(reason string) (*RedrivePolicy, error) { return nil, invalid(redrivePolicy, text, reason) }
	switch err := json.Unmarshal([]byte(text), &p); {
	case err != nil:
		return refuse("Redrive policy is not a valid JSON map.")
	case p.Target == "":
		return refuse("Redrive policy does not contain mandatory attribute: deadLetterTargetArn.")
	case p.Max == nil:
		return refuse("Redrive policy does not contain mandatory attribute: maxReceiveCount.")
	}
	n, err := strconv.ParseInt(string(bytes.Trim(p.Max, `"`)), 10, 64)
	if err != nil || n < 1 || n > 1000 {
		return refuse("Invalid value for maxReceiveCount: " + string(p.Max) + ", valid values are from 1 to 1000 both inclusive.")
	}
	return &RedrivePolicy{p.Target, n}, nil
}

// redriveAllow says which queues may name this one in their redrive policies.
type redriveAllow struct {
	Permission string   `json:"redrivePermission"`
	Sources    []string `json:"sourceQueueArns"`
}

func isAllowPolicy(text string) bool {
	var p redriveAllow
	if text == "" {
		return true
	}
	if json.Unmarshal([]byte(text), &p) != nil || len(p.Sources) > 10 {
		return false
	}
	switch p.Permission {
	case "allowAll", "denyAll":
		return len(p.Sources) == 0
	case "byQueue":
		return len(p.Sources) > 0
	}
	return false
}

// admits reports whether this queue's RedriveAllowPolicy accepts dead letters from the named
// queue.
func (c *Config) admits(tenant, name string) bool {
	text := c.Attributes[allowPolicy]
	if text == "" {
		return true
	}
	var p redriveAllow
	_ = json.Unmarshal([]byte(text), &p) // it was checked when it was set
	return p.Permission == "allowAll" || slices.ContainsFunc(p.Sources, func(source string) bool {
		t, n, _ := parseARN(source)
		return t == tenant && n == name
	})
}

// checkRedrive returns nil if the queue named source may use the dead-letter queue that the
// redrive policy in c names.
func (r *request) checkRedrive(source string, c *Config) error {
	text := c.Attributes[redrivePolicy]
	p, err := parseRedrive(text)
	if p == nil || err != nil {
		return err
	}
	target, err := r.byARN(p.Target)
	switch {
	case err != nil:
		return invalid(redrivePolicy, text, "Dead letter target is not a valid ARN.")
	case target == nil:
		return invalid(redrivePolicy, text, "Dead letter target does not exist.")
	case target.Config().FIFO() != c.FIFO():
		return invalid(redrivePolicy, text, "Dead-letter queue must be same type of queue as the source.")
	case target.Tenant() != r.tenant:
		return invalid(redrivePolicy, text, "Dead-letter queue must belong to the same account as the source.")
	case !target.Config().admits(r.tenant, source):
		return invalid(redrivePolicy, text, "The dead-letter queue does not allow this queue as a source.")
	}
	// Dead-lettering needs permission to consume from the source and to produce to the target,
	// as it does in AMQP.
	if err := r.allowed(access.Consume, source); err != nil {
		return err
	}
	return r.allowed(access.Produce, target.Name())
}

// arn returns a queue's ARN.
func arn(region, tenant, name string) string { return sqsmessage.QueueARN(region, tenant, name) }

// parseARN returns the queue that an ARN names. The region is ignored.
func parseARN(text string) (tenant, name string, ok bool) { return sqsmessage.ParseARN("sqs", text) }
