package registry

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
)

// A schema may carry a data contract: metadata and a set of rules. The registry stores and merges
// them; clients run the rules.

// metadata is the JSON form of a schema's metadata.
type metadata struct {
	Tags       map[string][]string `json:"tags,omitempty"`
	Properties map[string]string   `json:"properties,omitempty"`
	Sensitive  []string            `json:"sensitive,omitempty"`
}

// absent reports whether a JSON value is missing or null.
func absent(value json.RawMessage) bool { return len(value) == 0 || string(value) == "null" }

// Properties returns the properties in stored metadata, which may be empty.
func Properties(stored string) map[string]string {
	var m metadata
	_ = json.Unmarshal([]byte(stored), &m) // it fails only if there is no metadata
	return m.Properties
}

// mergeMetadata returns the canonical form of all layers together. Later layers take precedence.
func mergeMetadata(layers ...json.RawMessage) (string, error) {
	merged := metadata{Tags: map[string][]string{}, Properties: map[string]string{}}
	for _, layer := range slices.DeleteFunc(layers, absent) {
		var m metadata
		if err := json.Unmarshal(layer, &m); err != nil {
			return "", fmt.Errorf("the metadata: %w", err)
		}
		maps.Copy(merged.Tags, m.Tags)
		maps.Copy(merged.Properties, m.Properties)
		merged.Sensitive = append(merged.Sensitive, m.Sensitive...)
	}
	slices.Sort(merged.Sensitive)
	merged.Sensitive = slices.Compact(merged.Sensitive)
	return canonical("the metadata", merged)
}

// mergeRuleSets is mergeMetadata for rule sets. In each list of rules, a rule replaces an earlier
// one of the same name.
func mergeRuleSets(layers ...json.RawMessage) (string, error) {
	merged := map[string]any{}
	for _, layer := range slices.DeleteFunc(layers, absent) {
		if len(layer) > maxSettingLen {
			return "", fmt.Errorf("the rule set has more than %d bytes", maxSettingLen)
		}
		var set map[string]any
		if err := json.Unmarshal(layer, &set); err != nil {
			return "", fmt.Errorf("the rule set: %w", err)
		}
		for key, value := range set {
			if rules, isList := value.([]any); isList && len(rules) > 0 {
				earlier, _ := merged[key].([]any)
				merged[key] = mergeRules(earlier, rules)
			} else if !isList && value != nil {
				merged[key] = value
			}
		}
	}
	return canonical("the rule set", merged)
}

func mergeRules(earlier, later []any) []any {
	nameOf := func(rule any) string {
		fields, _ := rule.(map[string]any)
		name, _ := fields["name"].(string)
		return name
	}
	replaced := map[string]bool{}
	for _, rule := range later {
		replaced[nameOf(rule)] = true
		if fields, ok := rule.(map[string]any); ok { // some clients send unset fields as null
			maps.DeleteFunc(fields, func(_ string, v any) bool { return v == nil })
		}
	}
	return append(slices.DeleteFunc(earlier, func(rule any) bool { return replaced[nameOf(rule)] }), later...)
}

// canonical returns v as JSON with sorted keys, or "" for an empty object.
func canonical(what string, v any) (string, error) {
	text, err := json.Marshal(v)
	switch {
	case err != nil:
		return "", fmt.Errorf("%s: %w", what, err)
	case len(text) > maxSettingLen:
		return "", fmt.Errorf("%s has more than %d bytes", what, maxSettingLen)
	case string(text) == "{}":
		return "", nil
	}
	return string(text), nil
}
