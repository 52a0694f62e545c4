package kinesis

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// arn is the parsed Amazon Resource Name of a stream or a consumer:
// arn:aws:kinesis:REGION:ACCOUNT:stream/NAME[/consumer/NAME:CREATED]. The region is ignored.
type arn struct {
	tenant, stream string
	consumer       consumerID
}

// consumerID names a consumer; the zero value names none.
type consumerID struct {
	name string
	// created is in s since the Unix epoch; 0 matches any consumer with the name.
	created int64
}

func parseARN(text string) (a arn, ok bool) {
	parts := strings.SplitN(text, ":", 6)
	if len(parts) < 6 || parts[0] != "arn" || parts[2] != "kinesis" {
		return a, false
	}
	resource, isStream := strings.CutPrefix(parts[5], "stream/")
	name, rest, isConsumer := strings.Cut(resource, "/consumer/")
	a = arn{tenant: aws.TenantOf(parts[4]), stream: name}
	if isConsumer {
		consumer, second, _ := strings.Cut(rest, ":")
		created, err := strconv.ParseInt(second, 10, 64)
		if err != nil || !isName(consumer) {
			return a, false
		}
		a.consumer = consumerID{consumer, created}
	}
	return a, isStream && isName(name)
}

// arn checks the ARN of a stream or a consumer.
func (v *violations) arn(at, text string) {
	if text == "" {
		return
	}
	if _, ok := parseARN(text); !ok {
		v.add(at, quoted(aws.Text(text)), `satisfy regular expression pattern: arn:aws.*:kinesis:.*:\d{12}:stream/\S+`)
	}
}

func (r *request) arnOf(s *stream) string {
	return "arn:aws:kinesis:" + r.Region + ":" + aws.AccountOf(r.tenant) + ":stream/" + s.Name
}

// under formats a stream's name for error messages, as "NAME under account N".
func (r *request) under(name string) string {
	return fmt.Sprintf("%s under account %s", name, aws.AccountOf(r.tenant))
}

// streamRef is how most requests name their stream.
type streamRef struct {
	StreamName aws.Text `aws:"StreamName"`
	StreamARN  string   `aws:"StreamARN"`
}

func (in *streamRef) check(v *violations) {
	v.name("streamName", in.StreamName)
	v.arn("streamARN", in.StreamARN)
}

func (in *streamRef) locate(r *request) error {
	if in.StreamARN == "" {
		if in.StreamName == nil {
			return errArgument.Say("Either StreamName or StreamARN should be provided.")
		}
		return r.find(string(in.StreamName))
	}
	a, _ := parseARN(in.StreamARN) // cannot fail: the ARN was validated
	if a.consumer.name != "" || in.StreamName != nil && string(in.StreamName) != a.stream {
		return errArgument.Say("StreamARN %s is not that of the stream which the request is about.", in.StreamARN)
	}
	r.tenant = a.tenant
	return r.find(a.stream)
}

// resourceRef names a stream or a consumer.
type resourceRef struct {
	ResourceARN string `aws:"ResourceARN"`
}

func (in *resourceRef) check(v *violations) {
	v.required("resourceARN", in.ResourceARN != "")
	v.arn("resourceARN", in.ResourceARN)
}

func (in *resourceRef) locate(r *request) error {
	a, _ := parseARN(in.ResourceARN) // cannot fail: the ARN was validated
	r.tenant, r.consumer = a.tenant, a.consumer
	return r.find(a.stream)
}

// consumerRef names a consumer, by its ARN or by its stream and name.
type consumerRef struct {
	streamRef
	ConsumerName aws.Text `aws:"ConsumerName"`
	ConsumerARN  string   `aws:"ConsumerARN"`
}

func (in *consumerRef) check(v *violations) {
	in.streamRef.check(v)
	v.name("consumerName", in.ConsumerName)
	v.arn("consumerARN", in.ConsumerARN)
}

func (in *consumerRef) locate(r *request) error {
	if a, _ := parseARN(in.ConsumerARN); a.consumer.name != "" {
		return (&resourceRef{in.ConsumerARN}).locate(r)
	}
	if in.ConsumerName == nil {
		return errArgument.Say("Either ConsumerARN, or StreamARN and ConsumerName, should be provided.")
	}
	r.consumer.name = string(in.ConsumerName)
	return in.streamRef.locate(r)
}

// find checks the operation's permission on the named stream, and looks it up.
func (r *request) find(name string) error {
	if err := r.allowed(access.Topic, name); err != nil {
		return err
	}
	var t *shard.Topic
	r.Find(func() bool {
		t = r.Broker.Metadata.TopicOf(r.tenant, name)
		return isStream(t) && (r.consumer.name == "" || streamOf(t).attributes.consumer(r.consumer) != nil)
	})
	if !isStream(t) || r.stream != nil && r.stream.ID != t.ID {
		return r.noStream(name)
	}
	r.stream = streamOf(t)
	if r.consumer.name != "" && r.stream.attributes.consumer(r.consumer) == nil {
		return errNotFound.Say("Consumer %s, account %s not found.", r.consumer.name, aws.AccountOf(r.tenant))
	}
	return nil
}

func (r *request) noStream(name string) error {
	return errNotFound.Say("Stream %s not found.", r.under(name))
}

// refresh takes the latest view of the request's stream. It fails if the stream, the
// consumer or the permission is gone.
func (r *request) refresh() error {
	if !r.byOperator {
		return r.find(r.stream.Name)
	}
	t := r.Broker.Metadata.TopicOf(r.tenant, r.stream.Name)
	if t == nil || t.ID != r.stream.ID {
		return broker.ErrUnknownTopic
	}
	r.stream = streamOf(t)
	return nil
}

// isStream reports whether Kinesis clients see a topic: it is not a queue, and its name is a
// valid stream name.
func isStream(t *shard.Topic) bool {
	return t != nil && t.Settings.Lease == "" && len(t.Name) <= maxNameLen && isName(t.Name)
}

// anyStream is a request about all streams that the caller may see; see request.streams.
type anyStream struct{}

func (*anyStream) check(*violations)       {}
func (*anyStream) locate(r *request) error { return r.AuthorizeListing(r.Access) }

// streams yields the streams that the caller has the permission for, by name.
func (r *request) streams(yield func(*stream) bool) {
	for t := range r.Broker.Metadata.TopicsOf(r.tenant) {
		res := access.Resource{Tenant: r.tenant, Type: access.Topic, Name: t.Name}
		if isStream(t) && r.Access.Authorize(r.Caller, r.needs, res) == nil && !yield(streamOf(t)) {
			return
		}
	}
}
