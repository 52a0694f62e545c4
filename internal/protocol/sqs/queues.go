package sqs

import (
	"encoding/base64"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Creating, finding, changing and deleting queues.

func (r *request) createQueue(in *createQueueInput) (*queueURLOutput, error) {
	name := in.QueueName
	if err := r.allowed(access.Create, name); err != nil {
		return nil, err
	}
	if err := r.tolerateProtections(in.Attributes); err != nil {
		return nil, err
	}
	out := &queueURLOutput{r.urlOf(name)}
	if q := r.engine.Queue(r.tenant, name); q != nil {
		if q.IsTopic() {
			return nil, nameOfLog(name)
		}
		return out, r.shownConfig(q).matches(in.Attributes)
	}
	c, err := r.newConfig(in)
	if err != nil {
		return nil, err
	}
	if r.Pauses && r.deleted.lasts(r.tenant+"/"+name) {
		return nil, errDeletedLately
	}
	q, created, err := r.engine.Create(r.Call, r.tenant, name, c)
	if err == nil && !created {
		err = r.shownConfig(q).matches(in.Attributes)
	}
	return out, err
}

// nameOfLog refuses to create a queue with the name of a topic or a stream.
func nameOfLog(name string) error {
	return errQueueExists.Say("The name %s is that of a topic or a stream, and queues share their names with those. Choose another name.", name)
}

// newConfig returns a new queue's Config.
func (r *request) newConfig(in *createQueueInput) (*Config, error) {
	kind, _ := named(in.Attributes, fifoQueue)
	isFIFO := kind == "true"
	base, hasSuffix := strings.CutSuffix(in.QueueName, ".fifo")
	switch {
	case !isFIFO && kind != "" && kind != "false":
		return nil, errAttributeValue.Say("Invalid value for the parameter %s.", fifoQueue)
	case isFIFO && !hasSuffix:
		return nil, errValue.Say("The name of a FIFO queue can only include alphanumeric characters, hyphens, or underscores, must end with .fifo suffix and be 1 to 80 in length.")
	case base == "" || len(in.QueueName) > maxNameLen || !sqsmessage.IsName(base, "") || hasSuffix && !isFIFO:
		return nil, errValue.Say("Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length")
	}
	now := r.now() / 1000
	c := &Config{Created: now, Modified: now}
	if isFIFO { // set first: FIFO-only attributes depend on it
		c.Attributes = map[string]string{fifoQueue: "true"}
	}
	if err := c.set(in.Attributes, true); err != nil {
		return nil, err
	}
	if err := r.checkRedrive(in.QueueName, c); err != nil {
		return nil, err
	}
	return c, c.tag(in.QueueName, in.Tags)
}

func (r *request) getQueueURL(in *getQueueURLInput) (*queueURLOutput, error) {
	if in.QueueName == "" {
		return nil, missing("QueueName")
	}
	if in.Account != "" {
		r.tenant = aws.TenantOf(in.Account)
	}
	if err := r.allowed(access.Describe, in.QueueName); err != nil {
		return nil, err
	}
	if r.lookup(r.tenant, in.QueueName) == nil {
		return nil, r.noQueue(in.QueueName)
	}
	return &queueURLOutput{r.urlOf(in.QueueName)}, nil
}

func (r *request) deleteQueue(*queueInput) (*none, error) {
	if err := r.queue.Delete(r.Call); err != nil {
		return nil, err
	}
	r.deleted.add(r.tenant + "/" + r.queue.Name())
	return new(none), nil
}

func (r *request) purgeQueue(*queueInput) (*none, error) {
	if r.Pauses && !r.purged.begin(strconv.FormatUint(uint64(r.queue.ID()), 10)) {
		return nil, errPurgedLately.Say("Only one PurgeQueue operation on %s is allowed every 60 seconds.", r.queue.Name())
	}
	return new(none), r.queue.Purge(r.Call)
}

func (r *request) listQueues(in *listQueuesInput) (*listQueuesOutput, error) {
	if err := r.AuthorizeListing(r.Access); err != nil {
		return nil, err
	}
	urls, token, err := r.list(in.NextToken, in.MaxResults, func(q Queue) bool { return strings.HasPrefix(q.Name(), in.Prefix) })
	return &listQueuesOutput{urls, token}, err
}

func (r *request) listSources(in *listSourcesInput) (*listSourcesOutput, error) {
	urls, token, err := r.list(in.NextToken, in.MaxResults, r.hasSource)
	return &listSourcesOutput{urls, token}, err
}

// list returns a page of URLs of the wanted queues that the caller may see, starting after the
// name in token.
func (r *request) list(token string, limit *int64, wanted func(Queue) bool) (urls []string, next string, err error) {
	after, err := base64.StdEncoding.DecodeString(token)
	if err != nil {
		return nil, "", errValue.Say("The token is not valid.")
	}
	most := maxListed
	if limit != nil {
		if *limit < 1 || *limit > maxListed {
			return nil, "", invalid("MaxResults", *limit, "MaxResults must be an integer between 1 and 1000.")
		}
		most = int(*limit)
	}
	last := ""
	for q := range r.engine.Queues(r.tenant) {
		if q.Name() <= string(after) || !wanted(q) || r.allowed(access.Describe, q.Name()) != nil {
			continue
		}
		if len(urls) == most {
			if limit == nil { // no NextToken without MaxResults
				return urls, "", nil
			}
			return urls, base64.StdEncoding.EncodeToString([]byte(last)), nil
		}
		urls, last = append(urls, r.urlOf(q.Name())), q.Name()
	}
	return urls, "", nil
}

func (r *request) setQueueAttributes(in *setQueueAttributesInput) (*none, error) {
	if err := r.tolerateProtections(in.Attributes); err != nil {
		return nil, err
	}
	return new(none), r.queue.Change(r.Call, func(c *Config) error {
		if err := c.set(in.Attributes, false); err != nil {
			return err
		}
		c.Modified = r.now() / 1000
		if _, set := named(in.Attributes, redrivePolicy); !set { // do not recheck an unchanged policy: its target may have been deleted
			return nil
		}
		return r.checkRedrive(r.queue.Name(), c)
	})
}

func (r *request) getQueueAttributes(in *getQueueAttributesInput) (*getQueueAttributesOutput, error) {
	all := slices.Contains(in.Names, "All")
	for _, name := range in.Names {
		if name != "All" && attributeOf(name) == nil {
			return nil, errAttributeName.Say("Unknown Attribute %s.", name)
		}
	}
	c, counts := r.shownConfig(r.queue), Counts{}
	if all || slices.ContainsFunc(in.Names, func(n string) bool { return strings.HasPrefix(n, "Approximate") }) {
		var err error
		if counts, err = r.queue.Counts(); err != nil {
			return nil, ofBroker(err)
		}
	}
	out := new(getQueueAttributesOutput)
	for i := range queueAttrs {
		row := &queueAttrs[i]
		if !all && !slices.Contains(in.Names, row.name) {
			continue
		}
		value := c.shown(row.name)
		switch row.name {
		case "ApproximateNumberOfMessages":
			value = strconv.FormatInt(counts.Visible, 10)
		case "ApproximateNumberOfMessagesNotVisible":
			value = strconv.FormatInt(counts.InFlight, 10)
		case "ApproximateNumberOfMessagesDelayed":
			value = strconv.FormatInt(counts.Delayed, 10)
		case "CreatedTimestamp":
			value = strconv.FormatInt(c.Created, 10)
		case "LastModifiedTimestamp":
			value = strconv.FormatInt(c.Modified, 10)
		case "QueueArn":
			value = arn(r.Region, r.tenant, r.queue.Name())
		}
		if value != "" && (!row.fifo || c.FIFO()) {
			out.Attributes = append(out.Attributes, queueAttribute{row.name, value})
		}
	}
	return out, nil
}
