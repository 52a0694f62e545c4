// Package types defines SQL's types, and the form that values have inside the engine.
//
// Every value is either a number or a run of bytes:
//
//	number  BOOLEAN (0 or 1), INT, BIGINT, DOUBLE (its bits), DATE (days since 1970),
//	        TIME (ms since midnight), TIMESTAMP (ms since 1970), DECIMAL of up to 18 digits (unscaled)
//	bytes   STRING (UTF-8), BYTES, wider DECIMAL (unscaled, big-endian two's complement),
//	        ARRAY, MAP, STRUCT
//
// The bytes of a nested value are a sequence of encoded values (see [AppendValue]): an array's
// elements, a struct's fields in the order of its type, or a map's keys and values in turn. A
// row or a key is encoded as a struct is. So operators copy, exchange and store values of any
// type with the same code, and nothing is allocated per row.
//
// The encoding is stored in changelogs and inboxes, and never changes.
package types
