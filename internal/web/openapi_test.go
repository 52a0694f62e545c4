package web_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/polylog-mq/polylog/internal/web/api"
	"github.com/polylog-mq/polylog/internal/web/rabbitapi"
)

type schema struct {
	Ref                  string `yaml:"$ref"`
	Type                 string
	Items                *schema
	Properties           map[string]*schema
	AdditionalProperties *schema   `yaml:"additionalProperties"`
	AnyOf                []*schema `yaml:"anyOf"`
}

type document struct {
	Paths map[string]map[string]struct {
		ID         string `yaml:"operationId"`
		Summary    string
		Parameters []struct{ Name, In, Description string }
		Responses  map[string]struct {
			Content map[string]struct{ Schema *schema }
		}
	}
	Components struct{ Schemas map[string]*schema }
}

// openAPI fetches the document as a remote client without a login.
func openAPI(t *testing.T, c client) (d *document, text string) {
	t.Helper()
	c.change = func(r *http.Request) { r.RemoteAddr = "192.0.2.1:5" }
	status, text := c.do("GET", "/v1/openapi.yaml", "")
	if err := yaml.Unmarshal([]byte(text), &d); status != http.StatusOK || err != nil {
		t.Fatalf("status %d, %v", status, err)
	}
	return d, text
}

func TestOpenAPIDescribesEveryRoute(t *testing.T) {
	d, text := openAPI(t, *serve(t))
	ids := map[string]bool{}
	patterns := slices.Collect(maps.Keys(api.Routes(nil)))
	for _, r := range rabbitapi.LocalRoutes() {
		patterns = append(patterns, r.Pattern)
	}
	for _, pattern := range patterns {
		method, path, _ := strings.Cut(pattern, " ")
		o := d.Paths[path][strings.ToLower(method)]
		if o.Summary == "" || ids[o.ID] {
			t.Errorf("%s has no summary, or shares the id %q", pattern, o.ID)
		}
		ids[o.ID] = true
		seen := map[string]bool{}
		for _, p := range o.Parameters {
			if p.Description == "" || seen[p.In+p.Name] {
				t.Errorf("%s: the parameter %s has no description, or is listed twice", pattern, p.Name)
			}
			seen[p.In+p.Name] = true
		}
	}
	for _, ref := range regexp.MustCompile(`#/components/schemas/([^']+)`).FindAllStringSubmatch(text, -1) {
		if d.Components.Schemas[ref[1]] == nil {
			t.Errorf("there is no schema %s", ref[1])
		}
	}
}

func TestResponsesMatchOpenAPI(t *testing.T) {
	c := serve(t)
	c.ok("PUT", "/v1/queues/x", `{"durable":true,"arguments":{"x-max-length":5}}`, nil)
	c.ok("PUT", "/v1/exchanges/x", `{"type":"fanout"}`, nil)
	c.ok("POST", "/v1/bindings", `{"source":"x","destination":"x"}`, nil)
	c.ok("POST", "/v1/tokens", `{"user":"guest"}`, nil)
	d, _ := openAPI(t, *c)
	checked := 0
	for path, methods := range d.Paths {
		want := methods["get"].Responses["200"].Content["application/json"].Schema
		if want == nil {
			continue
		}
		status, body := c.do("GET", strings.NewReplacer("{name}", "x", "{id}", "1").Replace(path), "")
		checked++
		if status != http.StatusOK {
			want = cmp.Or(methods["get"].Responses["default"].Content["application/json"].Schema, d.Components.Schemas["Failure"])
			checked--
		}
		var got any
		if err := json.Unmarshal([]byte(body), &got); err != nil {
			t.Errorf("%s: %v", path, err)
		} else if err := d.match(want, got); err != nil {
			t.Errorf("%s: %v", path, err)
		}
	}
	if checked < 15 {
		t.Errorf("only %d routes answered", checked)
	}
}

// match returns an error if a decoded JSON value has a type or a field that the schema lacks.
func (d *document) match(s *schema, value any) error {
	switch {
	case s == nil:
		return fmt.Errorf("the value %v is not described", value)
	case s.Ref != "":
		return d.match(d.Components.Schemas[strings.TrimPrefix(s.Ref, "#/components/schemas/")], value)
	case s.AnyOf != nil && value != nil:
		return d.match(s.AnyOf[0], value)
	case s.Type == "":
		return nil
	}
	goTypes := map[string]string{
		"string":  "string",
		"boolean": "bool",
		"integer": "float64",
		"number":  "float64",
		"array":   "[]interface {}",
		"object":  "map[string]interface {}",
	}
	if fmt.Sprintf("%T", value) != goTypes[s.Type] {
		return fmt.Errorf("%v is no %s", value, s.Type)
	}
	elements, _ := value.([]any)
	for _, e := range elements {
		if err := d.match(s.Items, e); err != nil {
			return err
		}
	}
	fields, _ := value.(map[string]any)
	for name, v := range fields {
		field := s.Properties[name]
		if field == nil {
			field = s.AdditionalProperties
		}
		if err := d.match(field, v); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}
