package schema

import "encoding/binary"

// The record headers that carry the GUID of a schema. Readers check these headers before they
// look for a schema id at the start of the key or value.
const (
	KeyIDHeader   = "__key_schema_id"
	ValueIDHeader = "__value_schema_id"
)

// The first byte of a prefix with an id, and of a header with a GUID.
const (
	idMagic   = 0
	guidMagic = 1
)

// CutID splits a value into the schema id of its prefix and the payload, which aliases value.
// If value has no prefix, CutID returns it whole and false.
func CutID(value []byte) (id int32, payload []byte, found bool) {
	const size = 5
	if len(value) < size || value[0] != idMagic {
		return 0, value, false
	}
	return int32(binary.BigEndian.Uint32(value[1:])), value[size:], true
}

// AppendID appends the prefix for a schema id to dst. The payload follows it.
func AppendID(dst []byte, id int32) []byte {
	return binary.BigEndian.AppendUint32(append(dst, idMagic), uint32(id))
}

// CutGUID reads the value of a KeyIDHeader or ValueIDHeader. For Protobuf, indexes holds the
// message indexes, which the caller puts before the record's value to form the payload; for the
// other formats it is empty. It aliases header.
func CutGUID(header []byte) (guid [16]byte, indexes []byte, found bool) {
	if len(header) <= len(guid) || header[0] != guidMagic {
		return guid, nil, false
	}
	return [16]byte(header[1:]), header[1+len(guid):], true
}
