package sqs

import (
	"cmp"
	"slices"
	"unicode/utf8"
)

// tag adds tags, in place of those with the same keys.
func (c *Config) tag(queue string, tags []tag) error {
	if c.Tags == nil && len(tags) > 0 {
		c.Tags = map[string]string{}
	}
	for _, t := range tags {
		if n := utf8.RuneCountInString(t.Key); n < 1 || n > maxTagKey {
			return errValue.Say("Tag keys must be between 1 and 128 characters in length.")
		}
		if utf8.RuneCountInString(t.Value) > maxTagLen {
			return errValue.Say("Tag values must be between 0 and 256 characters in length.")
		}
		c.Tags[t.Key] = t.Value
	}
	if len(c.Tags) > maxTags {
		return errValue.Say("Too many tags added for queue %s.", queue)
	}
	return nil
}

func (r *request) tagQueue(in *tagQueueInput) (*none, error) {
	if len(in.Tags) == 0 {
		return nil, missing("Tags")
	}
	return new(none), r.queue.Change(r.Call, func(c *Config) error { return c.tag(r.queue.Name(), in.Tags) })
}

func (r *request) untagQueue(in *untagQueueInput) (*none, error) {
	if len(in.Keys) == 0 {
		return nil, errValue.Say("Tag keys must be between 1 and 128 characters in length.")
	}
	return new(none), r.queue.Change(r.Call, func(c *Config) error {
		for _, k := range in.Keys {
			delete(c.Tags, k)
		}
		return nil
	})
}

func (r *request) listTags(*queueInput) (*listTagsOutput, error) {
	out := new(listTagsOutput)
	for k, v := range r.queue.Config().Tags {
		out.Tags = append(out.Tags, tag{k, v})
	}
	slices.SortFunc(out.Tags, func(a, b tag) int { return cmp.Compare(a.Key, b.Key) })
	return out, nil
}
