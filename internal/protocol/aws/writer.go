package aws

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"reflect"
)

// Direct is like On, for an operation that writes its own response: an event stream, or too
// many records to build a struct for each. The type Out only describes the response. If the
// handler returns an error, its unsent output is dropped.
func Direct[In, Out any](name string, do func(*Call, *In, *Writer) error) Operation {
	op := Operation{Name: name, Input: ShapeOf[In](), Output: ShapeOf[Out]()}
	op.direct = func(x *exchange) error {
		in := new(In)
		if err := x.read(op.Input, reflect.ValueOf(in).Elem()); err != nil {
			return err
		}
		return do(&x.call, in, x.writer())
	}
	return op
}

// OnJSON is like On, for a JSON-only service whose values nest to any depth, which a Shape
// cannot describe. In and Out are types for package encoding/json. Unknown members are refused.
func OnJSON[In, Out any](name string, do func(*Call, *In) (*Out, error)) Operation {
	return Operation{Name: name, direct: func(x *exchange) error {
		if len(x.in.b) > maxDocument {
			e := ErrTooLarge.Say("A request has at most %d bytes.", maxDocument)
			e.Unsupported = "a request of this size"
			return e
		}
		in := new(In)
		d := json.NewDecoder(bytes.NewReader(x.in.b))
		d.DisallowUnknownFields()
		if err := d.Decode(in); err != nil {
			return x.undecodable(err)
		}
		out, err := do(&x.call, in)
		if err != nil {
			return err
		}
		b, err := json.Marshal(out)
		if err != nil {
			return fmt.Errorf("encoding the answer: %w", err)
		}
		x.out.b = append(x.out.b, b...)
		return nil
	}}
}

// Writer writes a response in the encoding of the request, JSON or CBOR. Member names must not
// need escaping. The operation may use the Writer only until the operation returns.
type Writer struct {
	x    *exchange
	out  *buffer
	cbor bool
	// follows is set if the current object or list already has a value.
	follows bool
}

func (x *exchange) writer() *Writer { return &Writer{x: x, out: x.out, cbor: x.cbor} }

// member returns the response so far, with a member's name appended.
func (w *Writer) member(name string) []byte {
	b := w.out.b
	if w.cbor {
		return appendCBORString(b, cborText, name)
	}
	if w.follows {
		b = append(b, ',')
	}
	w.follows = true
	return append(append(append(b, '"'), name...), '"', ':')
}

// mark appends to b the byte that begins or ends an object or a list.
func (w *Writer) mark(b []byte, inJSON, inCBOR byte) {
	w.follows = inCBOR == cborBreak
	if w.cbor {
		inJSON = inCBOR
	}
	w.out.b = append(b, inJSON)
}

// Begin begins a structure: the answer itself, or an item of a list.
func (w *Writer) Begin() {
	if w.follows && !w.cbor {
		w.out.b = append(w.out.b, ',')
	}
	w.mark(w.out.b, '{', cborMap|cborIndefinite)
}

// End ends a structure.
func (w *Writer) End() { w.mark(w.out.b, '}', cborBreak) }

// EndWith appends more members to a non-empty structure and ends the structure. The last
// parameter points to a struct of shape s that holds these members; at least one of them must
// be present.
func (w *Writer) EndWith(s *Shape, rest any) {
	v, at := reflect.ValueOf(rest).Elem(), len(w.out.b)
	w.follows = true
	if w.cbor {
		b := s.appendCBOR(w.out.b, v)
		w.out.b = append(b[:at], b[at+1:]...)
		return
	}
	w.out.b = s.appendJSON(w.out.b, v)
	w.out.b[at] = ','
}

// BeginList begins a member that is a list of structures.
func (w *Writer) BeginList(name string) { w.mark(w.member(name), '[', cborArray|cborIndefinite) }

// EndList ends a list.
func (w *Writer) EndList() { w.mark(w.out.b, ']', cborBreak) }

// Text writes a member that is a string. Bytes that are not UTF-8 become U+FFFD.
func (w *Writer) Text(name string, s []byte) {
	if w.cbor {
		w.out.b = appendCBORText(w.member(name), s)
		return
	}
	w.out.b = appendQuoted(w.member(name), s)
}

// Word is Text for ASCII that is known to need no escaping.
func (w *Writer) Word(name string, s []byte) {
	if w.cbor {
		w.out.b = appendCBORString(w.member(name), cborText, s)
		return
	}
	w.out.b = append(append(append(w.member(name), '"'), s...), '"')
}

// Blob writes a member that is bytes.
func (w *Writer) Blob(name string, b []byte) {
	if w.cbor {
		w.out.b = appendCBORString(w.member(name), cborBytes, b)
		return
	}
	w.out.b = append(base64.StdEncoding.AppendEncode(append(w.member(name), '"'), b), '"')
}

// Timestamp writes a member that is a time.
func (w *Writer) Timestamp(name string, t Timestamp) {
	if w.cbor {
		w.out.b = appendCBORInteger(append(w.member(name), cborEpoch), int64(t))
		return
	}
	w.out.b = appendSeconds(w.member(name), int64(t))
}

// refusal writes an error as the whole answer, under the name of its type.
func (w *Writer) refusal(name string, e *Error) {
	w.Begin()
	w.Word("__type", []byte(name))
	w.Text("message", []byte(e.Message))
	if e.Item != nil && !w.cbor {
		w.out.b = append(w.member("Item"), e.Item...)
	}
	w.End()
}
