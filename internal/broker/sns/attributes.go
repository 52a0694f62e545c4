package sns

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// This file checks the attributes of SNS topics and subscriptions, whichever protocol sets them.

// refusal is a refusal in Amazon's words that wraps one of the broker's errors.
type refusal struct {
	text string
	is   error
}

func (e *refusal) Error() string { return e.text }
func (e *refusal) Unwrap() error { return e.is }

// ParameterError refuses a parameter of an SNS topic or subscription. SNS's clients expect the
// parameter's name before the reason, and other front ends show only the reason.
type ParameterError struct {
	// Parameter is Amazon's text for the parameter.
	Parameter string
	refusal
}

func refusedParameter(parameter string, is error, format string, args ...any) error {
	return &ParameterError{parameter, refusal{fmt.Sprintf(format, args...), is}}
}

func invalid(format string, args ...any) error {
	return &refusal{fmt.Sprintf(format, args...), route.ErrInvalidArgument}
}

// ErrTooManyTags and ErrTooManyFilters tell two limits of SNS from its others. They wrap ErrPolicy.
var (
	ErrTooManyTags    error = &refusal{fmt.Sprintf("a topic has at most %d tags", maxTags), topic.ErrTooMany}
	ErrTooManyFilters error = &refusal{fmt.Sprintf("a topic has at most %d filter policies", maxFilterPolicies), topic.ErrTooMany}
)

// attributeRule describes an attribute.
type attributeRule struct {
	// parse returns the stored form of a value that is not empty; "" removes the attribute.
	parse func(value string) (string, error)
	// fallback is what the attribute's absence means.
	fallback string
}

// attributeRules are the attributes of topics or of subscriptions, by name.
type attributeRules map[string]attributeRule

// tagsAttribute holds a topic's tags as a JSON object. Amazon has no such attribute.
const tagsAttribute = "Tags"

var topicRules = withFeedback(attributeRules{
	route.FIFOTopic:                 {parseBool, "false"},
	route.ContentBasedDeduplication: {parseBool, "false"},
	route.FIFOThroughputScope:       {oneOf(route.ScopeTopic, route.ScopeMessageGroup), route.ScopeTopic},
	route.Region:                    {textUpTo(maxTagKey), ""},
	tagsAttribute:                   {parseTags, ""},
	"DisplayName":                   {textUpTo(maxDisplayName), ""},
	"Policy":                        {parseAccessPolicy, ""},
	"DeliveryPolicy":                {parseObject, ""},
	"KmsMasterKeyId":                {textUpTo(route.MaxTableLen), ""},
	"SignatureVersion":              {oneOf("1", "2"), "1"},
	"TracingConfig":                 {oneOf("PassThrough", "Active"), "PassThrough"},
	"ArchivePolicy":                 {unsupported("a topic keeps no messages; subscribe a queue that does"), ""},
})

var subscriptionRules = attributeRules{
	route.RawMessageDelivery: {parseBool, "true"},
	route.FilterPolicy:       {parseFilter, ""},
	route.FilterPolicyScope:  {oneOf(route.ScopeMessageAttributes, route.ScopeMessageBody), route.ScopeMessageAttributes},
	"DeliveryPolicy":         {parseObject, ""},
	route.RedrivePolicy:      {parseObject, ""},
	"ReplayPolicy":           {unsupported("a topic keeps no messages"), ""},
	"SubscriptionRoleArn":    {unsupported("it is for Firehose subscriptions"), ""},
}

// withFeedback adds the attributes of delivery status logs. A sample rate has no effect without a
// role, and Terraform sets it even then.
func withFeedback(rules attributeRules) attributeRules {
	role := attributeRule{parse: unsupported("there are no delivery status logs")}
	for _, protocol := range []string{"Application", "Firehose", "HTTP", "Lambda", "SQS"} {
		rules[protocol+"SuccessFeedbackSampleRate"] = attributeRule{parsePercent, "0"}
		rules[protocol+"SuccessFeedbackRoleArn"], rules[protocol+"FailureFeedbackRoleArn"] = role, role
	}
	return rules
}

// parse returns attributes in their stored form, in a new map.
func (rules attributeRules) parse(given map[string]string) (map[string]string, error) {
	parsed := make(map[string]string, len(given))
	for _, name := range slices.Sorted(maps.Keys(given)) {
		rule, known := rules[name]
		switch value := given[name]; {
		case !known:
			return nil, invalid("AttributeName: there is no attribute %.100q", name)
		case len(value) > route.MaxTableLen:
			return nil, invalid("%s: it is longer than %d bytes", name, route.MaxTableLen)
		case !sqsmessage.IsText([]byte(value)):
			return nil, invalid("%s: %s", name, sqsmessage.InvalidCharacters)
		case value == "":
			parsed[name] = ""
		default:
			var err error
			if parsed[name], err = rule.parse(value); err != nil {
				return nil, &refusal{name + ": " + err.Error(), errors.Join(route.ErrInvalidArgument, err)}
			}
		}
	}
	return parsed, nil
}

// checkSize returns nil if the arguments of a topic or a subscription can be stored.
func checkSize(arguments route.Table) error {
	if len(arguments) > route.MaxTableLen {
		return invalid("Attributes: together they are longer than %d bytes", route.MaxTableLen)
	}
	return nil
}

// complete returns a copy of parsed attributes in which each missing one asks for its default.
func (rules attributeRules) complete(asked map[string]string) map[string]string {
	all := make(map[string]string, len(rules))
	for name := range rules {
		all[name] = asked[name]
	}
	return all
}

// differing returns the first of the parsed attributes that has another value in the arguments, or
// "". Attributes that were not asked for may have any value.
func (rules attributeRules) differing(asked map[string]string, arguments route.Table) string {
	for _, name := range slices.Sorted(maps.Keys(asked)) {
		has, fallback := arguments.SNSAttribute(name), rules[name].fallback
		if parsed, err := rules[name].parse(has); err == nil { // another protocol may have spelled it differently
			has = parsed
		}
		switch {
		case name == route.Region, name == tagsAttribute && includesTags(has, asked[name]):
		case !sameValue(cmp.Or(asked[name], fallback), cmp.Or(has, fallback)):
			return name
		}
	}
	return ""
}

// includesTags reports whether a value of tagsAttribute has all the tags of another one, which may be "".
func includesTags(has, asked string) bool {
	var all, some map[string]string
	_, _ = json.Unmarshal([]byte(has), &all), json.Unmarshal([]byte(asked), &some) // invalid values have no tags
	for key, value := range some {
		if found, ok := all[key]; !ok || found != value {
			return false
		}
	}
	return true
}

// sameValue compares two values, as JSON if they are objects.
func sameValue(a, b string) bool {
	var x, y map[string]any
	return a == b || json.Unmarshal([]byte(a), &x) == nil && json.Unmarshal([]byte(b), &y) == nil && reflect.DeepEqual(x, y)
}

func parseBool(value string) (string, error) {
	if lower := strings.ToLower(value); lower == "true" || lower == "false" { // .NET writes True
		return lower, nil
	}
	return "", fmt.Errorf("invalid value [%.100s]: it must be true or false", value)
}

func parsePercent(value string) (string, error) {
	n, err := strconv.Atoi(value)
	if err != nil || n < 0 || n > 100 {
		return "", fmt.Errorf("invalid value [%.100s]: it must be a number from 0 to 100", value)
	}
	return strconv.Itoa(n), nil
}

func parseObject(value string) (string, error) {
	if !json.Valid([]byte(value)) || !strings.HasPrefix(strings.TrimSpace(value), "{") {
		return "", errors.New("it must be a JSON object")
	}
	return value, nil
}

func parseAccessPolicy(value string) (string, error) {
	var compact bytes.Buffer
	if json.Compact(&compact, []byte(value)) != nil || compact.Len() > maxAccessPolicy {
		return "", fmt.Errorf("it must be a JSON object of at most %d bytes", maxAccessPolicy)
	}
	return parseObject(compact.String())
}

// parseFilter only recognizes the empty policy. Whether another one is valid depends on its scope;
// see checkSubscription.
func parseFilter(value string) (string, error) {
	if isEmptyObject(value) {
		return "", nil
	}
	return value, nil
}

func isEmptyObject(value string) bool { return strings.Join(strings.Fields(value), "") == "{}" }

func parseTags(value string) (string, error) {
	var tags map[string]string
	if json.Unmarshal([]byte(value), &tags) != nil {
		return "", errors.New("it must be a JSON object of strings")
	}
	return encodeTags(tags)
}

// encodeTags checks tags and returns them as the value of tagsAttribute.
func encodeTags(tags map[string]string) (string, error) {
	switch {
	case len(tags) == 0:
		return "", nil
	case len(tags) > maxTags:
		return "", ErrTooManyTags
	}
	for key, value := range tags {
		if key == "" || utf8.RuneCountInString(key) > maxTagKey ||
			utf8.RuneCountInString(value) > maxTagValue || !sqsmessage.IsText([]byte(key+" "+value)) {
			return "", invalid("a tag's key has 1 to %d characters and its value at most %d, without control characters", maxTagKey, maxTagValue)
		}
	}
	encoded, _ := json.Marshal(tags) // cannot fail: only strings
	return string(encoded), nil
}

func oneOf(values ...string) func(string) (string, error) {
	return func(value string) (string, error) {
		if !slices.Contains(values, value) {
			return "", fmt.Errorf("invalid value [%.100s]: it must be %s", value, strings.Join(values, " or "))
		}
		return value, nil
	}
}

func textUpTo(characters int) func(string) (string, error) {
	return func(value string) (string, error) {
		if utf8.RuneCountInString(value) > characters {
			return "", fmt.Errorf("it has at most %d characters", characters)
		}
		return value, nil
	}
}

// unsupported refuses every value except the empty object, with which clients switch a feature off.
func unsupported(why string) func(string) (string, error) {
	return func(value string) (string, error) {
		if isEmptyObject(value) {
			return "", nil
		}
		return "", errors.New("it is not supported: " + why)
	}
}
