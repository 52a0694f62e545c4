package command

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// The default of --http, and the environment variables of --http and --user.
const (
	DefaultHTTP = "http://127.0.0.1:15672"
	HTTPEnv     = "POLYLOG_HTTP"
	UserEnv     = "POLYLOG_USER"
)

// MaxResponse is the largest HTTP response that is read, in bytes.
const MaxResponse = 256 << 20

// APIClient calls the server's HTTP API; see package apitypes.
type APIClient struct {
	Base        string
	User        string // name:password, "" for none
	Tenant      string
	Limit       time.Duration
	TimeoutFlag *pflag.Flag // the --timeout flag, which sets c.limit
	TLS         TLSFlags
	Progress    StatusLine
	existed     bool              // the object that the last request declared already existed
	Trash       *apitypes.InTrash // set if the last request has moved an object to the trash
	Missing     []uint64          // the nodes that the last response leaves out, because they did not answer
	KeepAlive   bool              // keep the connection open for further requests
	carrier     sync.Once
	HTTP        http.Client // initialised on first use, through c.carrier

	// guestFlag is the --user flag, if its default is guest. trusted is set once the server has
	// admitted a management request without a login.
	guestFlag *pflag.Flag
	trusted   bool
}

// APIFlags adds the flags of commands that call the HTTP API.
func (a *Invocation) APIFlags(cmd *cobra.Command, c *APIClient) *cobra.Command {
	f := cmd.Flags()
	f.StringVar(&c.Base, "http", a.Getenv(HTTPEnv, DefaultHTTP), "HTTP address of the server; also "+HTTPEnv)
	f.StringVarP(&c.User, "user", "u", a.Getenv(UserEnv, ""),
		"name:password to log in with; also "+UserEnv+". Not needed on the server's machine")
	f.DurationVar(&c.Limit, "timeout", cmp.Or(a.HTTPTimeout, 10*time.Second),
		"how long to wait for the server; if not given, changes have no time limit")
	c.TimeoutFlag, c.Progress = f.Lookup("timeout"), a.NewStatusLine()
	a.tlsFlags(cmd, &c.TLS)
	f.Lookup("user").DefValue = "" // --help must not show a password from the environment
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		if a.ApplyProfile(cmd) != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		return c.complete(cmd, args, typed)
	}
	return cmd
}

// shown maps each noun with name completion to its collection in the HTTP API.
var shown = map[string]string{
	"queue":    "queues",
	"stream":   "streams",
	"exchange": "exchanges",
	"sns":      SNSTopics,
	"vhost":    "tenants",
	"user":     "users",
}

// complete offers the names of existing objects, except for commands that create or list them.
func (c *APIClient) complete(cmd *cobra.Command, _ []string, _ string) (names []string, _ cobra.ShellCompDirective) {
	noun := cmd.Parent().Name()
	if noun == "schedule" {
		noun = "queue"
	}
	if where := shown[noun]; where != "" && cmd.Name() != "create" && cmd.Name() != "list" || cmd.Parent().Name() == "schedule" {
		var found []struct{ Name string }
		c.Limit = CompletionTimeout
		if c.Ask(cmd.Context(), "GET", c.Path(where, "", ""), nil, &found) == nil {
			for _, x := range found {
				names = append(names, x.Name)
			}
		}
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

// VhostFlag adds --vhost to commands that work within a vhost.
func VhostFlag(cmd *cobra.Command, c *APIClient) *cobra.Command {
	cmd.Flags().StringVar(&c.Tenant, "vhost", "/", "the vhost; Kafka's topics are in /")
	return cmd
}

// Path returns the API path and query for a collection, an object in it, or an action on that
// object.
func (c *APIClient) Path(noun, name, verb string) string {
	query := url.Values{}
	if c.Tenant != "" && c.Tenant != "/" {
		query.Set("tenant", c.Tenant)
	}
	path := "/v1/" + noun
	if name != "" {
		segment := url.PathEscape(name)
		if name == "_" || strings.Contains("/"+name+"/", "//") ||
			strings.Contains("/"+name+"/", "/./") || strings.Contains("/"+name+"/", "/../") {
			segment = "_"
			query.Set("name", name)
		}
		path += "/" + segment
	}
	if verb != "" {
		path += "/" + verb
	}
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	return path
}

// WithQuery adds a query parameter to a path.
func WithQuery(path, key, value string) string {
	separator := "?"
	if strings.Contains(path, "?") {
		separator = "&"
	}
	return path + separator + key + "=" + url.QueryEscape(value)
}

// Address returns the server's URL, adding a scheme if --http has none.
func (c *APIClient) Address(secure bool) string {
	base := strings.TrimSuffix(c.Base, "/")
	scheme, rest, full := strings.Cut(base, "://")
	switch {
	case secure && (!full || scheme == "http"):
		return "https://" + cmp.Or(rest, base)
	case !full:
		return "http://" + base
	}
	return base
}

// Ask sends a request and decodes the response into the last argument, unless that is nil.
func (c *APIClient) Ask(ctx context.Context, method, path string, body, into any) error {
	ctx, end := c.RequestContext(ctx, method == http.MethodGet)
	defer end()
	answer, err := c.Send(ctx, method, path, body)
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	defer answer.Body.Close()
	c.existed, c.Trash = answer.Header.Get(apitypes.Existed) != "", apitypes.InTrashFrom(answer.Header.Get)
	c.Missing = apitypes.MissingNodesFrom(answer.Header.Get)
	got, err := io.ReadAll(io.LimitReader(answer.Body, MaxResponse))
	if err != nil {
		return fmt.Errorf("reading the response: %w", err)
	}
	if answer.StatusCode/100 != 2 {
		return RefusedBy(answer, got)
	}
	if into == nil {
		return nil
	}
	if err := json.Unmarshal(got, into); err != nil {
		return fmt.Errorf("%s does not respond like a Polylog server: %w", c.Base, err)
	}
	return nil
}

// Follow sends a long-running request and passes each JSON value of the response to the
// callback as it arrives. It fails if the server is silent for longer than --timeout.
func (c *APIClient) Follow(ctx context.Context, method, path string, body any, told func(json.RawMessage) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silent := time.AfterFunc(c.Limit, func() {
		cancel(HintedError{
			fmt.Errorf("the server has not responded for %s", c.Limit),
			"it may still be working; --timeout sets how long to wait",
			ExitUnreachable,
		})
	})
	defer silent.Stop()
	answer, err := c.Send(ctx, method, path, body)
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	defer answer.Body.Close()
	if answer.StatusCode/100 != 2 {
		got, err := io.ReadAll(io.LimitReader(answer.Body, MaxResponse))
		if err != nil {
			return fmt.Errorf("reading the response: %w", err)
		}
		return RefusedBy(answer, got)
	}
	values := json.NewDecoder(answer.Body)
	for {
		var value json.RawMessage
		err := values.Decode(&value)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return cmp.Or(context.Cause(ctx), fmt.Errorf("reading the response: %w", err))
		}
		silent.Reset(c.Limit)
		if err := told(value); err != nil {
			return err
		}
	}
}

// Send sends a request and returns the response. The caller must close its body.
//
// If the management API refuses the default login, send repeats the request without a login under
// /v1/management/. It returns the first refusal if the server does not admit that either.
func (c *APIClient) Send(ctx context.Context, method, path string, body any) (*http.Response, error) {
	withoutLogin := strings.Replace(path, "/api/", "/v1/management/", 1)
	if c.trusted {
		return c.sendAs(ctx, "", method, withoutLogin, body)
	}
	first, err := c.sendAs(ctx, c.User, method, path, body)
	byDefault := c.guestFlag != nil && !c.guestFlag.Changed && c.User == defaultUser
	if err != nil || !byDefault || first.StatusCode != http.StatusUnauthorized || !strings.HasPrefix(path, "/api/") {
		return first, err
	}
	if second, err := c.sendAs(ctx, "", method, withoutLogin, body); err == nil {
		c.trusted = second.Header.Get(apitypes.Trusted) != ""
		if c.trusted {
			_ = first.Body.Close()
			return second, nil
		}
		_ = second.Body.Close()
	}
	return first, nil
}

// sendAs sends one request. The login is name:password, or "" for none.
func (c *APIClient) sendAs(ctx context.Context, login, method, path string, body any) (*http.Response, error) {
	if c.Base == "" || c.Limit <= 0 {
		return nil, HintedError{
			errors.New("--http is empty, or --timeout is not positive"),
			"--http takes host:port or a URL, --timeout a duration such as 10s",
			ExitUsage,
		}
	}
	var content io.Reader
	if body != nil {
		encoded, err := json.Marshal(body)
		if err != nil {
			return nil, fmt.Errorf("encoding the request: %w", err)
		}
		content = bytes.NewReader(encoded)
	}
	secure, err := c.TLS.Config()
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, method, c.Address(secure != nil)+path, content)
	if err == nil && r.URL.Scheme != "http" && r.URL.Scheme != "https" {
		err = fmt.Errorf("%s is not an HTTP address", c.Base)
	}
	if err != nil {
		return nil, HintedError{err, "--http takes host:port or a URL", ExitUsage}
	}
	if body != nil {
		r.Header.Set("Content-Type", "application/json")
	}
	if name, password, ok := strings.Cut(login, ":"); ok {
		r.SetBasicAuth(name, password)
	}
	c.carrier.Do(func() {
		c.HTTP.Transport = &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: secure, DisableKeepAlives: !c.KeepAlive}
	})
	answer, err := c.HTTP.Do(r)
	if err == nil {
		return answer, nil
	}
	if hint := distrusted(err); hint != "" {
		return nil, HintedError{err, hint, ExitUnreachable}
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return nil, err
	}
	if failed, ok := errors.AsType[*url.Error](err); ok { // drop the method and URL from the message
		err = fmt.Errorf("cannot reach the server at %s: %w", c.Base, failed.Err)
	}
	return nil, HintedError{err, "'polylog serve' starts a server; --http or " + HTTPEnv + " names another one", ExitUnreachable}
}

// RefusedBy converts an error response to an error with a hint and an exit code.
func RefusedBy(answer *http.Response, body []byte) error {
	var f struct {
		apitypes.Failure
		Reason  string // RabbitMQ's API puts the explanation here and only a category in Error
		Message string // Kafka Connect's API has only this
	}
	if json.Unmarshal(body, &f) != nil || f.Error+f.Message == "" {
		f.Error = strings.TrimSpace(fmt.Sprintf("the server responded with %s: %.200s", answer.Status, body))
	}
	e := HintedError{Err: errors.New(cmp.Or(f.Reason, f.Error, f.Message)), Code: ExitRefused}
	switch answer.StatusCode {
	case http.StatusNotFound:
		e.Code = ExitNotFound
		for noun := range shown {
			if strings.HasPrefix(e.Err.Error(), "no "+noun+" ") {
				e.Hint = fmt.Sprintf("'polylog %s list' shows the existing ones, 'polylog %s create' creates one", noun, noun)
			}
		}
	case http.StatusServiceUnavailable:
		e.Err = unavailableError{e.Err}
	case http.StatusUnauthorized:
		e.Hint = "log in with --user name:password"
		if name, password, _ := answer.Request.BasicAuth(); name+":"+password == defaultUser {
			e.Hint = guestRefused
		} else if name != "" && f.Reason == "Access refused." { // RabbitMQ's API has this status for a missing permission too
			e.Hint = "the user lacks permissions in this vhost: see 'polylog permission list' and 'polylog permission set'"
		}
	}
	for text, hint := range refusals {
		if strings.Contains(e.Err.Error(), text) {
			e.Hint = hint
		}
	}
	return e
}

// guestRefused is the hint after the default login has failed.
const guestRefused = "guest:guest works only on the server's machine, and only until that user is changed or deleted.\n" +
	"  Give an administrator with --user NAME:PASSWORD, or save one with 'polylog profile create local --user NAME'.\n" +
	"  To create an administrator, run on the server's machine:\n" +
	"    polylog user create NAME --tag administrator && polylog permission set NAME"

// Declared returns the line that reports whether an object was created or already existed.
func (c *APIClient) Declared(what, name, otherwise string) string {
	if c.existed {
		return fmt.Sprintf("%s %s %s\n", what, name, otherwise)
	}
	return fmt.Sprintf("%s %s created\n", what, name)
}

// refusals maps a fragment of a server's error message to a hint.
var refusals = map[string]string{
	"inequivalent arg 'x-":                "arguments cannot be changed after creation: delete it first, or use 'polylog policy set'",
	"not recognised as policy settings":   "'polylog policy set --help' lists the settings",
	", but a topic":                       "use 'polylog topic' for topics",
	"to an HTTPS server":                  "use --tls, or https:// in --http",
	"protected from deletion":             "run 'polylog vhost unprotect' first",
	"restore this one under another name": "use --replace or --as NAME",
	"unknown node":                        "'polylog cluster status' lists the nodes",
	"no node is in that rack":             "'polylog cluster status' lists the nodes with their racks",
	"no such user":                        "'polylog user list' shows the existing ones, 'polylog user create' creates one",
}

// SNSTopics is the collection of SNS topics in the HTTP API.
const SNSTopics = "sns-topics"

// defaultUser is the login of a new server. It is valid only from the server's machine.
const defaultUser = "guest:guest"

// ManagementFlags is APIFlags for commands that call RabbitMQ's management API, which always
// requires a login.
func (a *Invocation) ManagementFlags(cmd *cobra.Command, c *APIClient) *cobra.Command {
	a.APIFlags(cmd, c)
	u := cmd.Flags().Lookup("user")
	u.Usage = "an administrator's name:password; also " + UserEnv
	if c.User == "" {
		c.User, c.guestFlag = defaultUser, u
		u.DefValue = defaultUser
	}
	return cmd
}
