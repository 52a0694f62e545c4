package mirror

import (
	"errors"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/bridge/secret"
)

func TestReferencesAreResolvedForDialOnly(t *testing.T) {
	t.Setenv("S_A", "resolved")
	var got source.Address
	k := &Kind{Secrets: secret.Resolver{EnvPrefixes: []secret.Setting{{Value: "S_"}}}, Dial: func(s *Spec) (source.Source, error) {
		got = s.Source
		return nil, errors.ErrUnsupported
	}}
	spec, err := SpecOf(&job.Job{Spec: []byte(`{"source":{"password":"${env:S_A}","tls":{}}}`)})
	if err != nil {
		t.Fatal(err)
	}
	_, _ = k.dial(spec)
	if got.Password != "${env:S_A}" || !spec.StoresSecret() {
		t.Errorf("a password that an earlier release has stored becomes %q", got.Password)
	}
	spec.Source.TLS.Key = "${env:S_A}"
	spec.MarkReferences()
	if spec.StoresSecret() {
		t.Errorf("the references are not recognized: %s", spec.Encode())
	}
	_, _ = k.dial(spec)
	if got.Password != "resolved" || got.TLS.Key != "resolved" || strings.Contains(string(spec.Encode()), "resolved") {
		t.Errorf("the source gets %+v, and the definition is %s", got, spec.Encode())
	}
}
