package kinesis

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/polylog-mq/polylog/internal/protocol/aws"
)

// This file has the tags and resource policies of streams and consumers.

type tag struct {
	Key   string   `aws:"Key"`
	Value aws.Text `aws:"Value"`
}

func (v *violations) tags(tags []tag) {
	for _, t := range tags {
		v.length("tags.key", aws.Text(t.Key), 1, maxTagKeyLen)
		v.length("tags.value", t.Value, 0, maxTagValueLen)
	}
}

func checkTagText(s string) error {
	if strings.ContainsFunc(s, func(c rune) bool {
		return !unicode.In(c, unicode.L, unicode.N, unicode.Z) && !strings.ContainsRune("_.:/=+-%@", c)
	}) {
		return errArgument.Say("Some tags contain invalid characters. Valid characters: Unicode letters, digits, white space, _ . / = + - %% @.")
	}
	return nil
}

func (l *labels) addTags(tags []tag) error {
	if l.Tags == nil {
		l.Tags = map[string]string{}
	}
	for _, t := range tags {
		if err := checkTagText(t.Key + string(t.Value)); err != nil {
			return err
		}
		l.Tags[t.Key] = string(t.Value)
	}
	if value, ok := l.Tags[throttleTag]; ok && value != "on" && value != "off" {
		return errArgument.Say("The tag %s is either on or off.", throttleTag)
	}
	if len(l.Tags) > maxTags {
		return errArgument.Say("A resource cannot have more than %d tags.", maxTags)
	}
	return nil
}

// tagsAfter returns the tags whose keys sort after the given key, in order.
func (l *labels) tagsAfter(after string) (tags []tag) {
	for _, key := range slices.Sorted(maps.Keys(l.Tags)) {
		if key > after {
			tags = append(tags, tag{key, aws.Text(l.Tags[key])})
		}
	}
	return tags
}

type addTagsInput struct {
	streamRef
	Tags []tag `aws:"Tags,,map"`
}

func (in *addTagsInput) check(v *violations) {
	v.count("tags", len(in.Tags), maxTags)
	v.tags(in.Tags)
	in.streamRef.check(v)
}

type tagResourceInput struct {
	resourceRef
	Tags []tag `aws:"Tags,,map"`
}

func (in *tagResourceInput) check(v *violations) {
	v.count("tags", len(in.Tags), maxTags)
	v.tags(in.Tags)
	in.resourceRef.check(v)
}

func (r *request) addTagsToStream(in *addTagsInput) (*nothing, error) { return r.tag(in.Tags) }
func (r *request) tagResource(in *tagResourceInput) (*nothing, error) { return r.tag(in.Tags) }

func (r *request) tag(tags []tag) (*nothing, error) {
	return &nothing{}, r.change(func(n *attributes) error { return n.labelsOf(r.consumer).addTags(tags) })
}

func (v *violations) tagKeys(keys []string) {
	v.count("tagKeys", len(keys), maxTags)
	for _, key := range keys {
		v.length("tagKeys", aws.Text(key), 1, maxTagKeyLen)
	}
}

type removeTagsInput struct {
	streamRef
	Keys []string `aws:"TagKeys"`
}

func (in *removeTagsInput) check(v *violations) {
	v.tagKeys(in.Keys)
	in.streamRef.check(v)
}

type untagResourceInput struct {
	resourceRef
	Keys []string `aws:"TagKeys"`
}

func (in *untagResourceInput) check(v *violations) {
	v.tagKeys(in.Keys)
	in.resourceRef.check(v)
}

func (r *request) removeTagsFromStream(in *removeTagsInput) (*nothing, error) {
	return r.untag(in.Keys)
}

func (r *request) untagResource(in *untagResourceInput) (*nothing, error) { return r.untag(in.Keys) }

func (r *request) untag(keys []string) (*nothing, error) {
	if err := checkTagText(strings.Join(keys, "")); err != nil {
		return nil, err
	}
	return r.set(func(n *attributes) {
		for _, key := range keys {
			delete(n.labelsOf(r.consumer).Tags, key)
		}
	})
}

type listStreamTagsInput struct {
	streamRef
	Limit *int64   `aws:"Limit"`
	After aws.Text `aws:"ExclusiveStartTagKey"`
}

type tagList struct {
	Tags []tag `aws:"Tags,,always"`
}

type listStreamTagsOutput struct {
	tagList
	More bool `aws:"HasMoreTags"`
}

func (in *listStreamTagsInput) check(v *violations) {
	v.number("limit", in.Limit, 1, maxTags)
	v.length("exclusiveStartTagKey", in.After, 1, maxTagKeyLen)
	in.streamRef.check(v)
}

func (r *request) listStreamTags(in *listStreamTagsInput) (*listStreamTagsOutput, error) {
	tags := r.stream.attributes.tagsAfter(string(in.After))
	n := limitOf(in.Limit, len(tags))
	return &listStreamTagsOutput{tagList{tags[:n]}, n < len(tags)}, nil
}

func (r *request) listResourceTags(*resourceRef) (*tagList, error) {
	return &tagList{r.stream.attributes.labelsOf(r.consumer).tagsAfter("")}, nil
}

// policy is a resource policy. It is stored and reported but not enforced: only Polylog's own
// permissions control access.
type policy struct {
	Policy string `aws:"Policy"`
}

type putPolicyInput struct {
	resourceRef
	policy
}

func checkPolicy(text string) error {
	if len(text) > maxPolicyLen || !json.Valid([]byte(text)) {
		return errArgument.Say("The policy must be JSON of at most %d bytes.", maxPolicyLen)
	}
	return nil
}

func (r *request) putPolicy(in *putPolicyInput) (*nothing, error) {
	if err := checkPolicy(in.Policy); err != nil {
		return nil, err
	}
	if err := r.Tolerate("kinesis", aws.NoPolicies, errArgument.Say("Policy is not supported.")); err != nil {
		return nil, err
	}
	return r.set(func(n *attributes) { n.labelsOf(r.consumer).Policy = in.Policy })
}

func (r *request) getPolicy(*resourceRef) (*policy, error) {
	return &policy{cmp.Or(r.stream.attributes.labelsOf(r.consumer).Policy, "{}")}, nil
}

func (r *request) deletePolicy(in *resourceRef) (*nothing, error) {
	if r.stream.attributes.labelsOf(r.consumer).Policy == "" {
		return nil, errNotFound.Say("No resource policy found for resource ARN %s.", in.ResourceARN)
	}
	return r.set(func(n *attributes) { n.labelsOf(r.consumer).Policy = "" })
}
