package connect

import (
	"encoding/base64"
	"net/http"
	"reflect"
	"slices"
	"strconv"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/security/audit"
)

// apiVersion is the version of Kafka Connect whose API is served.
const apiVersion = "4.0.0"

// Route is an endpoint of the API.
type Route struct {
	Method, Path, Summary string
	// Request and Response are nil if there is no body. Status is that of a success.
	Request, Response reflect.Type
	Status            int
	// Open means that the route needs no login.
	Open   bool
	handle func(*call) (any, error)
}

// Routes returns the API's endpoints.
func Routes() []Route {
	const one = "/connectors/{name}"
	health := get("/health", "Check that the node serves", func(*call) (rest.Health, error) {
		return rest.Health{Status: "healthy", Message: "The node serves. Each connector's status says whether it works."}, nil
	})
	health.Open = true
	return []Route{
		get("/", "Get the API's version and the cluster's id", serverInfo),
		health,
		get("/connectors", "List the connectors' names; with ?expand=status or ?expand=info, get an object by name", list),
		send("POST", "/connectors", "Create a connector", create),
		read(one, "Get a connector", func(c *call, x *connect.Connector) (rest.Connector, error) { return c.Describe(x), nil }),
		{Method: "DELETE", Path: one, Summary: "Delete a connector; with ?forget=true, also its position and offsets; ?explain=true answers with what remains", Status: http.StatusNoContent, handle: remove},
		read(one+"/config", "Get a connector's settings", func(c *call, x *connect.Connector) (rest.Config, error) { return c.Describe(x).Config, nil }),
		send("PUT", one+"/config", "Create a connector or replace its settings", func(c *call, config rest.Config) (rest.Connector, error) {
			return put(c, connect.Request{Name: c.name, Config: config})
		}),
		send("PATCH", one+"/config", "Change some settings; null removes one", func(c *call, patch rest.Patch) (rest.Connector, error) {
			return c.Patch(c.Context(), c.name, patch)
		}),
		read(one+"/status", "Get a connector's status", status),
		read(one+"/tasks", "List a connector's tasks", tasks),
		read(one+"/tasks/{id}/status", "Get a task's status", taskStatus),
		act("POST", one+"/tasks/{id}/restart", "Restart a task, and with it the connector's others", http.StatusNoContent, restartTask),
		{Method: "POST", Path: one + "/restart", Summary: "Restart a connector; ?onlyFailed=true leaves a working one alone", Status: http.StatusNoContent, handle: restart},
		setState(one+"/pause", "Pause a connector", rest.Paused, http.StatusAccepted),
		act("PUT", one+"/resume", "Resume a paused, stopped or failed connector; ?acceptRollback=true continues after a restore or failover has lost records", http.StatusAccepted, resume),
		setState(one+"/stop", "Stop a connector, so that its offsets can be changed", rest.Stopped, http.StatusNoContent),
		read(one+"/topics", "List the topics that a connector uses", func(c *call, x *connect.Connector) (map[string]rest.Topics, error) {
			topics, err := c.Topics(c.Context(), x)
			return map[string]rest.Topics{c.name: {Topics: topics}}, err
		}),
		act("PUT", one+"/topics/reset", "Forget which topics a source has written", http.StatusAccepted, func(c *call) error { return c.ResetTopics(c.Context(), c.name) }),
		read(one+"/offsets", "Get a connector's offsets", func(c *call, x *connect.Connector) (rest.Offsets, error) {
			offsets, err := c.Offsets(c.Context(), x)
			return rest.Offsets{Offsets: offsets}, err
		}),
		send("PATCH", one+"/offsets", "Change offsets of a stopped connector", alterOffsets),
		answer("DELETE", one+"/offsets", "Reset the offsets of a stopped connector", func(c *call) (rest.Message, error) {
			return rest.Message{Message: "The offsets for this connector have been reset successfully"}, c.SetOffsets(c.Context(), c.name, nil)
		}),
		send("POST", one+"/snapshot", "Make a PostgreSQL source read one of its tables again", requestSnapshot),
		get("/connector-plugins", "List the classes of connectors; with ?connectorsOnly=false, also converters and transforms", plugins),
		get("/connector-plugins/{name}/config", "Describe the settings of a class", func(c *call) ([]rest.Definition, error) { return c.Definitions(c.name) }),
		send("PUT", "/connector-plugins/{name}/config/validate", "Check settings, and connect to the outside system", validate),
	}
}

// answer returns a route that responds with an R.
func answer[R any](method, path, summary string, handle func(*call) (R, error)) Route {
	return Route{
		Method: method, Path: path, Summary: summary, Response: reflect.TypeFor[R](), Status: http.StatusOK,
		handle: func(c *call) (any, error) { return handle(c) },
	}
}

func get[R any](path, summary string, handle func(*call) (R, error)) Route {
	return answer("GET", path, summary, handle)
}

// read returns the route of a GET about the connector in the path.
func read[R any](path, summary string, handle func(*call, *connect.Connector) (R, error)) Route {
	return get(path, summary, func(c *call) (none R, _ error) {
		x, err := c.Get(c.name)
		if err != nil {
			return none, err
		}
		return handle(c, x)
	})
}

// send returns a route whose request has a B.
func send[B, R any](method, path, summary string, handle func(*call, B) (R, error)) Route {
	r := answer(method, path, summary, func(c *call) (none R, _ error) {
		var body B
		if err := c.decode(&body); err != nil {
			return none, err
		}
		return handle(c, body)
	})
	r.Request = reflect.TypeFor[B]()
	return r
}

// act returns a route without bodies.
func act(method, path, summary string, status int, do func(*call) error) Route {
	return Route{Method: method, Path: path, Summary: summary, Status: status, handle: func(c *call) (any, error) { return nil, do(c) }}
}

func setState(path, summary, state string, status int) Route {
	return act("PUT", path, summary, status, func(c *call) error { return c.SetState(c.Context(), c.name, state) })
}

func resume(c *call) error {
	if c.flag("acceptRollback") {
		return c.AcceptRollback(c.Context(), c.name)
	}
	return c.SetState(c.Context(), c.name, rest.Running)
}

func serverInfo(c *call) (rest.Server, error) {
	id := c.node.Broker().ClusterID()
	return rest.Server{Version: apiVersion, Commit: c.node.Version(), ClusterID: base64.RawURLEncoding.EncodeToString(id[:])}, nil
}

func list(c *call) (any, error) {
	connectors, expand := c.List(), c.URL.Query()["expand"]
	names, expanded := []string{}, map[string]rest.Expanded{}
	var statuses []rest.Status
	if slices.Contains(expand, "status") {
		statuses = c.Statuses(c.Context(), connectors...)
	}
	for i, x := range connectors {
		var e rest.Expanded
		if statuses != nil {
			e.Status = &statuses[i]
		}
		if slices.Contains(expand, "info") {
			e.Info = new(c.Describe(x))
		}
		names, expanded[x.Name()] = append(names, x.Name()), e
	}
	if expand == nil {
		return names, nil
	}
	return expanded, nil
}

func create(c *call, body rest.Create) (rest.Connector, error) {
	audit.RequestOf(c.Context()).Target = body.Name
	return put(c, connect.Request{Name: body.Name, Config: body.Config, Create: true, State: body.InitialState})
}

func put(c *call, r connect.Request) (rest.Connector, error) {
	d, created, err := c.Put(c.Context(), r)
	if created {
		c.status = http.StatusCreated
	}
	return d, err
}

func status(c *call, x *connect.Connector) (rest.Status, error) {
	return c.Statuses(c.Context(), x)[0], nil
}

func tasks(c *call, x *connect.Connector) ([]rest.Task, error) {
	d, all := c.Describe(x), []rest.Task{}
	for _, id := range d.Tasks {
		all = append(all, rest.Task{ID: id, Config: d.Config})
	}
	return all, nil
}

func taskStatus(c *call, x *connect.Connector) (rest.TaskStatus, error) {
	for _, t := range c.Statuses(c.Context(), x)[0].Tasks {
		if strconv.Itoa(t.ID) == c.task {
			return t, nil
		}
	}
	return rest.TaskStatus{}, c.noTask()
}

func (c *call) noTask() error {
	return ops.Errorf(ops.NotFound, "connector %q has no task %q", c.name, c.task)
}

func restartTask(c *call) error {
	x, err := c.Get(c.name)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(c.Describe(x).Tasks, func(id rest.TaskID) bool { return strconv.Itoa(id.Task) == c.task }) {
		return c.noTask()
	}
	return c.Restart(c.Context(), c.name, false)
}

// restart answers with the status if the request has one of Connect's two options.
func restart(c *call) (any, error) {
	if err := c.Restart(c.Context(), c.name, c.flag("onlyFailed")); err != nil || !c.flag("onlyFailed") && !c.flag("includeTasks") {
		return nil, err
	}
	x, err := c.Get(c.name)
	if err != nil {
		return nil, err
	}
	c.status = http.StatusAccepted
	return status(c, x)
}

// remove answers with a body only on request, because Connect's clients expect none.
func remove(c *call) (any, error) {
	remains, err := c.Delete(c.Context(), c.name, c.flag("forget"))
	if err != nil || !c.flag("explain") {
		return nil, err
	}
	c.status = http.StatusOK
	return rest.Message{Message: remains}, nil
}

func alterOffsets(c *call, body rest.Offsets) (rest.Message, error) {
	if len(body.Offsets) == 0 {
		return rest.Message{}, ops.Errorf(ops.Invalid, "the request lists no offsets: to reset all, use DELETE")
	}
	return rest.Message{Message: "The offsets for this connector have been altered successfully"},
		c.SetOffsets(c.Context(), c.name, body.Offsets)
}

func requestSnapshot(c *call, body rest.Snapshot) (rest.Message, error) {
	return rest.Message{Message: "The snapshot has been requested"}, c.RequestSnapshot(c.Context(), c.name, body.Table)
}

func plugins(c *call) (all []rest.Plugin, _ error) {
	for _, p := range c.Plugins() {
		if p.Type == rest.Source || p.Type == rest.Sink || c.URL.Query().Get("connectorsOnly") == "false" {
			all = append(all, p.Plugin)
		}
	}
	return all, nil
}

func validate(c *call, config rest.Config) (rest.Validation, error) {
	const class = "connector.class"
	if given, ok := config[class]; !ok {
		config = rest.Patch{class: &c.name}.ApplyTo(config)
	} else if c.Class(given) != c.Class(c.name) {
		return rest.Validation{}, ops.Errorf(ops.Invalid, "the setting %s is %q, but the path names %q", class, given, c.name)
	}
	return c.Validate(c.Context(), config)
}
