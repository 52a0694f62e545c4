package schema

import (
	"fmt"
	"slices"
)

// Ref is how a record names the schema of its key or value: by ID, or by GUID.
type Ref struct {
	ID      int32
	HasGUID bool
	GUID    [16]byte
}

// String names the schema in a message.
func (r Ref) String() string {
	if r.HasGUID {
		return "schema " + r.UUID()
	}
	return fmt.Sprint("schema ", r.ID)
}

// UUID returns the GUID as the registry's REST API writes it.
func (r Ref) UUID() string {
	g := r.GUID
	return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
}

// CutRef returns the schema that a key or value names, and its payload. header is the value of
// the record's KeyIDHeader or ValueIDHeader, or nil. The payload may alias data.
func CutRef(header, data []byte) (ref Ref, payload []byte, found bool) {
	if header != nil {
		if guid, indexes, found := CutGUID(header); found {
			if len(indexes) > 0 {
				data = slices.Concat(indexes, data)
			}
			return Ref{HasGUID: true, GUID: guid}, data, true
		}
	}
	ref.ID, payload, found = CutID(data)
	return ref, payload, found
}
