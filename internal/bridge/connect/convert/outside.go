package convert

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/lib/egress"
	"github.com/polylog-mq/polylog/internal/record/schema"
)

// RegistryURLName is the setting that names an outside registry.
const RegistryURLName = "schema.registry.url"

const (
	// registryTimeout bounds a request to an outside registry, and maxAnswerBytes its answer.
	registryTimeout = 10 * time.Second
	maxAnswerBytes  = 4 * schema.MaxText
	// maxReferenced bounds the schemas that one schema uses, directly or not.
	maxReferenced = 100

	userInfoName   = "basic.auth.user.info"
	truststoreName = "schema.registry.ssl.truststore.location"
)

func outsideSettings() []plugin.Setting {
	return []plugin.Setting{
		{Name: RegistryURLName, Conditional: true, Type: plugin.List, Doc: "The URLs of an outside registry, which are tried in order."},
		{Name: userInfoName, Fallback: "schema.registry." + userInfoName, Conditional: true, Type: plugin.Password, Doc: "Its login, as `USER:PASSWORD`."},
		{Name: "bearer.auth.token", Conditional: true, Type: plugin.Password, Doc: "A token in place of the login."},
		{Name: truststoreName, Conditional: true, Doc: "A PEM file with the authorities to trust instead of the system's."},
		{Name: "proxy.url", Doc: "An HTTP proxy for the registry."},
	}
}

// address is what a converter's settings say about an outside registry.
type address struct {
	urls                               []string
	userInfo, token, truststore, proxy string
}

func addressOf(c *plugin.Config) address {
	return address{
		c.List(RegistryURLName), c.String(userInfoName), c.String("bearer.auth.token"), c.String(truststoreName), c.String("proxy.url"),
	}
}

// outside is a Registry that is reached through the REST API of Confluent's. It follows no redirect, and keeps
// no connection open, since a converter asks only once for each schema.
type outside struct {
	address
	transport *http.Transport
	// err is why the settings cannot be used.
	err error
}

func (a address) open(host *plugin.Host) *outside {
	dial, err := host.Proxied("proxy.url", a.proxy, "", "")
	o := &outside{address: a, transport: egress.Transport(dial), err: err}
	o.transport.DisableKeepAlives = true
	if a.truststore != "" && err == nil {
		roots := x509.NewCertPool()
		o.transport.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}
		if text, err := host.ReadFile(a.truststore); err != nil {
			o.err = fmt.Errorf("%s: %w", truststoreName, err)
		} else if !roots.AppendCertsFromPEM(text) {
			o.err = errors.New(truststoreName + " has no certificate in PEM form")
		}
	}
	return o
}

// refusal is an answer other than 200.
type refusal struct {
	host   string
	status int
	// fromPolylog says that a Polylog server has asked for a login.
	fromPolylog bool
	// Code is the registry's own, or 0 in another server's answer. The message is not kept: it may quote anything.
	Code int `json:"error_code"`
}

func (r *refusal) Error() string {
	return strings.TrimSuffix(
		fmt.Sprintf("%s answers %d %s, with the code %d", r.host, r.status, http.StatusText(r.status), r.Code),
		", with the code 0",
	)
}

// call sends a request to each URL until one works, and decodes the answer. With a body, it is a POST.
func (o *outside) call(ctx context.Context, path string, body, result any) error {
	err := cmp.Or(o.err, errors.New(RegistryURLName+" is empty"))
	for i := 0; i < len(o.urls) && o.err == nil; i++ {
		err = o.callAt(ctx, strings.TrimRight(o.urls[i], "/")+path, body, result)
		if r, answered := errors.AsType[*refusal](err); err == nil || answered && r.status < http.StatusInternalServerError {
			break
		}
	}
	return err
}

func (o *outside) callAt(ctx context.Context, target string, body, result any) error {
	ctx, cancel := context.WithTimeout(ctx, registryTimeout)
	defer cancel()
	method, text := http.MethodGet, []byte(nil)
	if body != nil {
		method = http.MethodPost
		text, _ = json.Marshal(body) // it has only strings
	}
	request, err := http.NewRequestWithContext(ctx, method, target, bytes.NewReader(text))
	if err != nil || request.URL.Scheme != "http" && request.URL.Scheme != "https" {
		return errors.New(RegistryURLName + " must start with http:// or https://")
	}
	request.Header.Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	switch password, _ := request.URL.User.Password(); {
	case o.token != "":
		request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(o.token))
	case o.userInfo != "":
		request.Header.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(strings.TrimSpace(o.userInfo))))
	case request.URL.User != nil:
		request.SetBasicAuth(request.URL.User.Username(), password)
	}
	response, err := o.transport.RoundTrip(request)
	if err != nil {
		return fmt.Errorf("calling %s: %w", request.URL.Host, err)
	}
	defer response.Body.Close()
	answer := json.NewDecoder(io.LimitReader(response.Body, maxAnswerBytes))
	if response.StatusCode != http.StatusOK {
		r := &refusal{
			host:        request.URL.Host,
			status:      response.StatusCode,
			fromPolylog: response.Header.Get("WWW-Authenticate") == `Basic realm="Polylog"`,
		}
		_ = answer.Decode(r) // the status is enough
		return r
	}
	if answer.Decode(result) != nil {
		return fmt.Errorf("the answer of %s is not that of a schema registry", request.URL.Host)
	}
	return nil
}

// The errors of Probe that are not about the connection.
var (
	ErrOwnRegistry = errors.New("it names this cluster's own registry")
	ErrLogin       = errors.New("the registry there refuses the login")
)

// Probe returns nil if the registry of another cluster answers at the address in a converter's settings.
func Probe(ctx context.Context, config *plugin.Config, host *plugin.Host, cluster [16]byte) error {
	o := addressOf(config).open(host)
	var list []string
	err := o.call(ctx, "/schemas/types", nil, &list)
	if _, answered := errors.AsType[*refusal](err); answered { // the registry may be old, or allow only some requests
		err = o.call(ctx, "/subjects?limit=1", nil, &list)
	}
	r, ok := errors.AsType[*refusal](err)
	if ok && !r.fromPolylog && (r.status == http.StatusUnauthorized || r.status == http.StatusForbidden) {
		return fmt.Errorf("%w: %w", ErrLogin, err)
	} else if err != nil {
		return err
	}
	var id struct {
		Scope struct{ Clusters map[string]string }
	}
	_ = o.call(ctx, "/v1/metadata/id", nil, &id) // other registries need not have this route
	if id.Scope.Clusters["kafka-cluster"] == base64.RawURLEncoding.EncodeToString(cluster[:]) {
		return ErrOwnRegistry
	}
	return nil
}

// registryError returns an error of a request as Registry specifies it. No record is at fault, so none is skipped.
func registryError(err error) error {
	r, answered := errors.AsType[*refusal](err)
	err = fmt.Errorf("the outside schema registry: %w", err)
	if errors.Is(err, egress.ErrRefused) ||
		answered && (r.status == http.StatusUnprocessableEntity || r.Code/100 == http.StatusNotFound) {
		return Fatal{err}
	}
	return plugin.Temporary(err)
}

// ID implements Registry.
func (o *outside) ID(ctx context.Context, subject string, source schema.Source, register bool) (int32, error) {
	path, body := "/subjects/"+url.PathEscape(subject), map[string]string{"schema": source.Text}
	if register {
		path += "/versions"
	}
	if source.Format != schema.Avro {
		body["schemaType"] = string(source.Format)
	}
	var answer struct{ ID *int32 }
	err := o.call(ctx, path, body, &answer)
	if err == nil && answer.ID == nil {
		err = errors.New("the answer has no id")
	}
	if r, answered := errors.AsType[*refusal](err); answered && r.status == http.StatusConflict {
		return 0, Incompatible(fmt.Sprintf("set the compatibility of the subject %q to NONE in the outside schema registry", subject), err)
	} else if err != nil {
		return 0, registryError(fmt.Errorf("the subject %q: %w", subject, err))
	}
	return *answer.ID, nil
}

// Schema implements Registry.
func (o *outside) Schema(_ string, ref schema.Ref) (*schema.Compiled, error) {
	const unknownSchema = 40403
	path := fmt.Sprint("/schemas/ids/", ref.ID)
	if ref.HasGUID {
		path = "/schemas/guids/" + ref.UUID()
	}
	source, err := o.source(path, map[string]*schema.Source{})
	if r, ok := errors.AsType[*refusal](err); ok && r.Code == unknownSchema {
		return nil, errors.New("the outside schema registry does not have it")
	} else if err != nil {
		return nil, registryError(err)
	}
	return schema.Compile(source, schema.Options{Lenient: true})
}

// source fetches a schema and those that it references. fetched has them by path, with nil for those in progress.
func (o *outside) source(path string, fetched map[string]*schema.Source) (s schema.Source, _ error) {
	known, seen := fetched[path]
	if known != nil {
		return *known, nil
	} else if seen || len(fetched) > maxReferenced {
		return s, fmt.Errorf("a schema references itself, or more than %d others", maxReferenced)
	}
	fetched[path] = nil
	var answer struct {
		Schema     string
		SchemaType schema.Format
		References []struct {
			Name, Subject string
			Version       int
		}
	}
	if err := o.call(context.Background(), path, nil, &answer); err != nil {
		return s, err
	} else if answer.Schema == "" {
		return s, errors.New("the answer has no schema")
	}
	s = schema.Source{Format: cmp.Or(answer.SchemaType, schema.Avro), Text: answer.Schema}
	for _, r := range answer.References {
		used, err := o.source(fmt.Sprintf("/subjects/%s/versions/%d?deleted=true", url.PathEscape(r.Subject), r.Version), fetched)
		if err != nil {
			return s, err
		}
		s.References = append(s.References, schema.Reference{Name: r.Name, Source: used})
	}
	fetched[path] = &s
	return s, nil
}
