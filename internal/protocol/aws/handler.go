package aws

import (
	"errors"
	"net/http"
	"reflect"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
)

// exchange is the state of one HTTP request and its response.
type exchange struct {
	s       *Server
	w       http.ResponseWriter
	r       *http.Request
	call    Call
	memory  *budget.Client
	in, out *buffer

	service    *Service // nil until the service is identified
	operation  *Operation
	parameters []parameter // set for a Query request
	version    string      // JSON protocol version: "1.0" or "1.1"
	cbor       bool        // the request is in CBOR rather than JSON
	queryJSON  bool        // Query request that asks for a JSON response
	streaming  bool        // the answer is an event stream, and has begun
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.opts.OnRequest != nil {
		s.opts.OnRequest()
	}
	memory := listen.OpenRequest(s.opts.Budget, r)
	defer memory.Close()
	x := &exchange{s: s, w: w, r: r, memory: memory, in: s.buffers.get(&memory.Requests), out: s.buffers.get(&memory.Answers)}
	defer s.buffers.put(x.in)
	defer s.buffers.put(x.out)
	x.call = Call{Context: r.Context(), RequestID: uuid.NewString(), Path: pathOf(r), Origin: originOf(r), exchange: x}
	x.call.TraceID = r.Header.Get("X-Amzn-Trace-Id")
	result, err := x.serve()
	err = x.call.confirmed(err)
	x.audit(err)
	if err != nil {
		x.reportUnsupported(err)
		x.refuse(err)
		return
	}
	x.answer(result)
}

// originOf returns how the client addresses the server.
func originOf(r *http.Request) string {
	if r.TLS != nil {
		return "https://" + r.Host
	}
	return "http://" + r.Host
}

func (x *exchange) serve() (result reflect.Value, err error) {
	target := x.r.Header.Get("X-Amz-Target")
	x.call.Query = target == ""
	x.queryJSON = x.call.Query && acceptsJSON(x.r)
	x.version = "1.0"
	content, _, _ := strings.Cut(x.r.Header.Get("Content-Type"), ";")
	x.cbor = content == contentCBOR && target != ""
	if strings.HasSuffix(content, "-1.1") {
		x.version = "1.1"
	}
	setReadDeadline(x.w, transferTimeout(x.r.ContentLength))
	// Reading the body may write "100 Continue". HTTP/2 removes the header Expect, and must not
	// get this deadline: it resets the stream when the deadline passes, even during a long poll.
	if x.r.Header["Expect"] != nil {
		setWriteDeadline(x.w, transferTimeout(x.r.ContentLength))
	}
	if err := x.readBody(); err != nil {
		return result, err
	}
	setReadDeadline(x.w, 0) // the deadline would cut off a long poll
	if err := x.admit(); err != nil {
		return result, err
	}
	sig, err := x.s.authenticate(&x.call, x.r, x.in.b)
	if err != nil {
		return result, x.failLogin(err)
	}
	if target != "" {
		err = x.byTarget(target)
	} else {
		err = x.byAction(sig)
	}
	switch {
	case err != nil:
		return result, err
	case x.call.Caller.Name != "" && sig.service != x.service.Name: // a caller has a name only if the signature was verified
		return result, ErrBadSignature.Say("Credential should be scoped to correct service: '%s'.", x.service.Name)
	}
	if x.operation.direct != nil {
		return result, x.operation.direct(x)
	}
	return x.operation.run(&x.call, x.read)
}

// read decodes the request into the struct v.
func (x *exchange) read(shape *Shape, v reflect.Value) error {
	switch {
	case x.call.Query:
		return shape.readQuery(x.parameters, v)
	case x.cbor:
		return shape.readCBOR(x.in.b, v)
	}
	return shape.readJSON(x.in.b, v)
}

// byTarget finds the operation that X-Amz-Target names.
func (x *exchange) byTarget(target string) error {
	prefix, name, _ := strings.Cut(target, ".")
	for _, s := range x.s.services {
		if s.Target == prefix && (s.CBOR || !x.cbor) {
			x.service, x.operation = s, s.operation(name)
		}
	}
	if x.operation == nil && x.service != nil && x.service.Subset != "" {
		e := ErrUnknownOperation.Say("The operation %s is not supported. %s", name, x.service.Subset)
		e.Unsupported = "the operation"
		return e
	}
	if x.operation == nil {
		return ErrUnknownOperation.Say("The operation %s does not exist.", target)
	}
	return nil
}

// byAction finds the operation named by the parameter Action, in the service that the request
// means, or else in the first service that has such an operation.
func (x *exchange) byAction(sig *signature) error {
	all, err := parseForm(nil, []byte(x.r.URL.RawQuery))
	if err == nil && hasFormBody(x.r) {
		all, err = parseForm(all, x.in.b)
	}
	if err != nil {
		return err
	}
	x.parameters = all
	name := valueIn(all, "Action")
	version := valueIn(all, "Version")
	if s := x.s.meant(version, sig); s != nil && name != "" {
		if op := s.operation(name); op != nil {
			x.service, x.operation = s, op
		} else if s.Subset != "" && s.Version == version {
			x.service = s
			return ErrUnknownOperation.Say("The action %s is not supported. %s", name, s.Subset)
		}
	}
	for _, s := range x.s.services {
		if x.operation == nil && s.XMLNamespace != "" && s.operation(name) != nil {
			x.service, x.operation = s, s.operation(name)
		}
	}
	switch {
	case x.operation != nil:
		return nil
	case name == "":
		e := ErrMissingAction.Say("The request names no operation: neither the header X-Amz-Target nor the parameter Action is there.")
		e.Status, x.queryJSON = http.StatusNotFound, false // AWS always sends this error in XML
		return e
	}
	return ErrUnknownOperation.Say("The action %s is not valid for this endpoint.", name)
}

// meant returns the service of a Query request's API version, or else the one that the request was
// signed for, or nil. The version comes first because clients without keys sign carelessly.
func (s *Server) meant(version string, sig *signature) (signedFor *Service) {
	for _, service := range s.services {
		switch {
		case service.XMLNamespace == "":
		case version != "" && version == service.Version:
			return service
		case sig != nil && sig.service == service.Name:
			signedFor = service
		}
	}
	return signedFor
}

func (s *Service) operation(name string) *Operation {
	for i := range s.Operations {
		if s.Operations[i].Name == name {
			return &s.Operations[i]
		}
	}
	return nil
}

// answer writes what an operation has returned.
func (x *exchange) answer(v reflect.Value) {
	x.makeRoomForMessages()
	op, b := x.operation, x.out.b
	if !x.call.Query || x.queryJSON {
		switch {
		case x.queryJSON:
			x.out.b = op.appendQueryJSONAnswer(b, v, x.call.RequestID)
		case x.streaming:
			return
		case op.direct != nil: // the operation wrote the response
		case x.cbor:
			x.out.b = op.Output.appendCBOR(b, v)
		default:
			x.out.b = op.Output.appendJSON(b, v)
		}
		x.write(http.StatusOK)
		return
	}
	b = append(append(append(b, xmlHeader+"<"...), op.Name...), `Response xmlns="`...)
	b = append(append(b, x.service.XMLNamespace...), `">`...)
	if len(op.Output.fields) > 0 || op.EmptyResult {
		b = appendTag(b, "<", op.Name+"Result")
		b = op.Output.appendXML(b, v)
		b = appendTag(b, "</", op.Name+"Result")
	}
	b = append(append(append(b, "<ResponseMetadata><RequestId>"...), x.call.RequestID...), "</RequestId></ResponseMetadata></"...)
	x.out.b = append(append(b, op.Name...), "Response>"...)
	x.write(http.StatusOK)
}

// refuse writes an error.
func (x *exchange) refuse(err error) {
	if _, told := errors.AsType[*Error](err); !told && !broker.IsReported(err) {
		x.s.log.Error("a request failed", "operation", x.operation.Name, "request", x.call.RequestID, "error", err)
	}
	e := x.call.explain(AsError(err))
	x.out.b = x.out.b[:0]
	if x.streaming {
		x.writer().sendException(e)
		return
	}
	if x.service == nil || x.service.XMLNamespace != "" { // clients prefer this header to __type
		x.w.Header().Set("X-Amzn-Query-Error", e.QueryCode()+";"+e.Fault())
	}
	if x.queryJSON {
		x.out.b = e.appendQueryJSON(x.out.b, x.call.RequestID)
		x.write(e.status())
		return
	}
	if x.call.Query {
		b := append(x.out.b, xmlHeader+"<ErrorResponse"...)
		if x.service != nil {
			b = append(append(append(b, ` xmlns="`...), x.service.XMLNamespace...), '"')
		}
		b = append(append(append(b, "><Error><Type>"...), e.Fault()...), "</Type><Code>"...)
		b = append(append(b, e.QueryCode()...), "</Code><Message>"...)
		b = append(appendEscaped(b, e.message(true)), "</Message><Detail/></Error><RequestId>"...)
		x.out.b = append(append(b, x.call.RequestID...), "</RequestId></ErrorResponse>"...)
		x.write(e.status())
		return
	}
	name := e.Type
	if x.version == "1.0" && x.service != nil {
		name = x.service.Namespace + "#" + name
	}
	x.writer().refusal(name, e)
	x.write(e.status())
}

// write sends the response in x.out with the given HTTP status.
func (x *exchange) write(status int) {
	if status == http.StatusOK && !x.out.reserved.Overdraw(len(x.out.b)) {
		x.s.buffers.empty(x.out)
		x.refuse(errNoMemory())
		return
	}
	x.s.buffers.empty(x.in)
	h, values := x.w.Header(), []string{x.call.RequestID, strconv.Itoa(len(x.out.b)), x.contentType()}
	h["X-Amzn-Requestid"], h["Content-Length"], h["Content-Type"] = values[0:1:1], values[1:2:2], values[2:3:3]
	x.w.WriteHeader(status)
	_ = x.send() // an error means that the client is gone
}

const contentCBOR = "application/x-amz-cbor-1.1"

// contentType returns the response's content type.
func (x *exchange) contentType() string {
	switch {
	case x.queryJSON:
		return contentJSON
	case x.call.Query:
		return "text/xml"
	case x.cbor:
		return contentCBOR
	case x.version == "1.1":
		return "application/x-amz-json-1.1"
	}
	return "application/x-amz-json-1.0"
}
