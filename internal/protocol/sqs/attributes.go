package sqs

import (
	"cmp"
	"crypto/md5"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
)

// The attributes of a message.

// traceHeader is the only system attribute that a sender can set.
const traceHeader = "AWSTraceHeader"

func (v *attributeValue) isBinary() bool { return sqsmessage.IsBinary(v.DataType) }

func (v *attributeValue) bytes() []byte {
	if v.isBinary() {
		return v.BinaryValue
	}
	return v.StringValue
}

// shown returns an attribute in the form of a response.
func shown(a sqsmessage.Attribute) messageAttribute {
	if sqsmessage.IsBinary(a.Type) {
		return messageAttribute{a.Name, attributeValue{DataType: a.Type, BinaryValue: a.Value}}
	}
	return messageAttribute{a.Name, attributeValue{DataType: a.Type, StringValue: a.Value}}
}

// size returns the size of attributes as it counts for the limit of a message.
func size(all []messageAttribute) (n int) {
	for i := range all {
		n += len(all[i].Name) + len(all[i].Value.DataType) + len(all[i].Value.bytes())
	}
	return n
}

// checkAttributes returns the attributes of a request, if a message may have them.
func checkAttributes(all []messageAttribute) ([]sqsmessage.Attribute, error) {
	if len(all) > maxAttributes {
		return nil, errValue.Say("Number of message attributes [%d] exceeds the allowed maximum [%d].", len(all), maxAttributes)
	}
	checked := make([]sqsmessage.Attribute, len(all))
	for i := range all {
		checked[i] = sqsmessage.Attribute{Name: all[i].Name, Type: all[i].Value.DataType, Value: all[i].Value.bytes()}
		if err := checked[i].Check(); err != nil {
			return nil, errValue.Say("%s", err)
		}
	}
	return checked, nil
}

// bodySum returns the hash of a body that clients check.
func bodySum(b []byte) string {
	sum := md5.Sum(b)
	return hex.EncodeToString(sum[:])
}

// attributesSum returns the MD5 of message attributes that clients verify, or "" if there are
// none. It covers each attribute's name, data type, transport type and value, sorted by name.
func attributesSum(all []messageAttribute) string {
	if len(all) == 0 {
		return ""
	}
	sorted := slices.SortedFunc(slices.Values(all), func(a, b messageAttribute) int { return cmp.Compare(a.Name, b.Name) })
	var b []byte
	add := func(part []byte) {
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(part))), part...)
	}
	for i := range sorted {
		a := &sorted[i]
		add([]byte(a.Name))
		add([]byte(a.Value.DataType))
		if a.Value.isBinary() {
			b = append(b, 2)
		} else {
			b = append(b, 1)
		}
		add(a.Value.bytes())
	}
	return bodySum(b)
}

// selected reports whether an attribute matches the names that a ReceiveMessage asks for: by
// its exact name, by a prefix that ends in ".*", or by a wildcard such as "All".
func selected(names []string, name string) bool {
	for _, n := range names {
		prefix, isPrefix := strings.CutSuffix(n, ".*")
		switch {
		case n == "All" || n == "*" || n == ".*" || n == name:
			return true
		case isPrefix && strings.HasPrefix(name, prefix):
			return true
		}
	}
	return false
}

// trace returns the trace header of a message: the system attribute that its sender has set,
// or else the request's X-Amzn-Trace-Id, if that names a trace.
func trace(system []messageAttribute, traceID string) ([]byte, error) {
	header := sqsmessage.TraceHeader(traceID)
	for i := range system {
		a := &system[i]
		switch {
		case a.Name != traceHeader:
			return nil, errValue.Say("Message system attribute name '%s' is invalid.", a.Name)
		case a.Value.DataType != "String" || len(a.Value.StringValue) == 0:
			return nil, errValue.Say("Message system attribute '%s' must contain a non-empty value of type 'String'.", a.Name)
		case !sqsmessage.IsText(a.Value.StringValue):
			return nil, errValue.Say("%s", errContents.Message)
		}
		header = a.Value.StringValue
	}
	return header, nil
}
