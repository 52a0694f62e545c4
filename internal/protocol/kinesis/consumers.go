package kinesis

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/protocol/aws"
)

type consumerSummary struct {
	Name    string        `aws:"ConsumerName"`
	ARN     string        `aws:"ConsumerARN"`
	Status  string        `aws:"ConsumerStatus"`
	Created aws.Timestamp `aws:"ConsumerCreationTimestamp"`
}

func (r *request) consumerSummary(c *consumer) consumerSummary {
	return consumerSummary{
		c.Name,
		fmt.Sprintf("%s/consumer/%s:%d", r.arnOf(r.stream), c.Name, c.Created),
		active,
		aws.Timestamp(c.Created * 1000),
	}
}

type registerConsumerInput struct {
	streamRef
	Name aws.Text `aws:"ConsumerName"`
	Tags []tag    `aws:"Tags,,map"`
}

type registerConsumerOutput struct {
	Consumer consumerSummary `aws:"Consumer"`
}

func (in *registerConsumerInput) check(v *violations) {
	v.requiredName("consumerName", in.Name)
	v.tags(in.Tags)
	in.streamRef.check(v)
}

func (r *request) registerConsumer(in *registerConsumerInput) (*registerConsumerOutput, error) {
	c := consumer{Name: string(in.Name), Created: r.Clock.Now().Unix()}
	if err := c.addTags(in.Tags); err != nil {
		return nil, err
	}
	return &registerConsumerOutput{r.consumerSummary(&c)}, r.change(func(n *attributes) error {
		i, exists := slices.BinarySearchFunc(n.Consumers, c, func(a, b consumer) int { return cmp.Compare(a.Name, b.Name) })
		switch {
		case exists:
			return errInUse.Say("Consumer %s of stream %s already exists.", c.Name, r.under(r.stream.Name))
		case len(n.Consumers) >= maxConsumers:
			return errLimit.Say("A stream has at most %d consumers.", maxConsumers)
		}
		n.Consumers = slices.Insert(n.Consumers, i, c)
		return nil
	})
}

func (r *request) deregisterConsumer(*consumerRef) (*nothing, error) {
	return r.set(func(n *attributes) {
		n.Consumers = slices.DeleteFunc(n.Consumers, func(c consumer) bool { return c.Name == r.consumer.name })
	})
}

type describeConsumerOutput struct {
	Description consumerDescription `aws:"ConsumerDescription"`
}

type consumerDescription struct {
	consumerSummary
	StreamARN string `aws:"StreamARN"`
}

func (r *request) describeConsumer(*consumerRef) (*describeConsumerOutput, error) {
	return &describeConsumerOutput{consumerDescription{r.consumerSummary(r.stream.attributes.consumer(r.consumer)), r.arnOf(r.stream)}}, nil
}

// pageRef is a request for a page of the shards or consumers of a stream.
type pageRef struct {
	streamRef
	Max       *int64         `aws:"MaxResults"`
	NextToken aws.Text       `aws:"NextToken"`
	Created   *aws.Timestamp `aws:"StreamCreationTimestamp"`
}

func (in *pageRef) check(v *violations) {
	v.number("maxResults", in.Max, 1, maxAsked)
	v.length("nextToken", in.NextToken, 1, 1<<20)
	in.streamRef.check(v)
}

func (in *pageRef) locatePage(r *request, kind tokenKind) error {
	switch {
	case in.NextToken != nil: // ignore StreamName: boto3's paginator sends it too, although Amazon refuses that
		return r.resume(kind, in.NextToken, in.StreamARN)
	case in.StreamName == nil && in.StreamARN == "":
		return errArgument.Say("Either NextToken or StreamName should be provided.")
	}
	if err := in.locate(r); err != nil {
		return err
	}
	if in.Created != nil && int64(*in.Created)/1000 != r.stream.Created/1000 {
		return r.noStream(r.stream.Name)
	}
	return nil
}

type listConsumersInput struct{ pageRef }

type listConsumersOutput struct {
	Consumers []consumerSummary `aws:"Consumers,,always"`
	NextToken string            `aws:"NextToken"`
}

func (in *listConsumersInput) locate(r *request) error { return in.locatePage(r, consumersToken) }

func (r *request) listConsumers(in *listConsumersInput) (*listConsumersOutput, error) {
	out := new(listConsumersOutput)
	for _, c := range r.stream.attributes.Consumers {
		if c.Name <= r.token.word {
			continue
		}
		if n := len(out.Consumers); n == limitOf(in.Max, namesPerPage) {
			out.NextToken = r.issue(consumersToken, token{word: out.Consumers[n-1].Name})
			break
		}
		out.Consumers = append(out.Consumers, r.consumerSummary(&c))
	}
	return out, nil
}
