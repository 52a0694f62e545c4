package apitypes

import (
	"flag"
	"reflect"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/compat"
)

var rewrite = flag.Bool("rewrite", false, "add what is new to the list of fields")

// TestNoFieldLeaves: no request or response field is ever removed.
func TestNoFieldLeaves(t *testing.T) {
	var has []string
	for _, body := range []any{
		Failure{},
		Setting{},
		ChangedSetting{},
		NewQueue{},
		Queue{},
		Count{},
		Redrive{},
		Scheduled{},
		Policy{},
		Message{},
		Header{},
		NewExchange{},
		Exchange{},
		Binding{},
		Tenant{},
		NewUser{},
		User{},
		Permission{},
		NewToken{},
		Token{},
		Health{},
		Check{},
		Finding{},
		HealthObject{},
		Evidence{},
		HealthRule{},
	} {
		kind := reflect.TypeOf(body)
		for f := range kind.Fields() {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			if name == "-" {
				continue
			}
			// The list of released fields never changes, so it still uses this package's former
			// name, adminapi.
			typ := strings.Replace(strings.TrimPrefix(f.Type.String(), "*"), "apitypes.", "adminapi.", 1)
			has = append(has, kind.Name()+"."+name+" "+typ)
		}
	}
	compat.Keep(t, "../../testkit/compat/bodies.txt", has, *rewrite)
}
