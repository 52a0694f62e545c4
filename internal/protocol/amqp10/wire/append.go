package wire

import (
	"encoding/binary"
	"math"
)

// AppendNull appends null.
func AppendNull(b []byte) []byte { return append(b, codeNull) }

// AppendBool appends a boolean.
func AppendBool(b []byte, v bool) []byte {
	if v {
		return append(b, codeTrue)
	}
	return append(b, codeFalse)
}

// AppendUbyte appends a ubyte.
func AppendUbyte(b []byte, n uint8) []byte { return append(b, codeUbyte, n) }

// AppendUshort appends a ushort.
func AppendUshort(b []byte, n uint16) []byte { return append(b, codeUshort, byte(n>>8), byte(n)) }

// AppendUint appends a uint.
func AppendUint(b []byte, n uint32) []byte {
	switch {
	case n == 0:
		return append(b, codeUint0)
	case n <= math.MaxUint8:
		return append(b, codeSmallUint, byte(n))
	}
	return binary.BigEndian.AppendUint32(append(b, codeUint), n)
}

// AppendUlong appends a ulong.
func AppendUlong(b []byte, n uint64) []byte {
	switch {
	case n == 0:
		return append(b, codeUlong0)
	case n <= math.MaxUint8:
		return append(b, codeSmallUlong, byte(n))
	}
	return binary.BigEndian.AppendUint64(append(b, codeUlong), n)
}

// AppendByte appends a signed byte.
func AppendByte(b []byte, n int8) []byte { return append(b, codeByte, byte(n)) }

// AppendShort appends a short.
func AppendShort(b []byte, n int16) []byte { return append(b, codeShort, byte(n>>8), byte(n)) }

// AppendInt appends an int.
func AppendInt(b []byte, n int32) []byte {
	if n == int32(int8(n)) {
		return append(b, codeSmallInt, byte(n))
	}
	return binary.BigEndian.AppendUint32(append(b, codeInt), uint32(n))
}

// AppendLong appends a long.
func AppendLong(b []byte, n int64) []byte {
	if n == int64(int8(n)) {
		return append(b, codeSmallLong, byte(n))
	}
	return binary.BigEndian.AppendUint64(append(b, codeLong), uint64(n))
}

// AppendFloat appends a float.
func AppendFloat(b []byte, f float32) []byte {
	return binary.BigEndian.AppendUint32(append(b, codeFloat), math.Float32bits(f))
}

// AppendDouble appends a double.
func AppendDouble(b []byte, f float64) []byte {
	return binary.BigEndian.AppendUint64(append(b, codeDouble), math.Float64bits(f))
}

// AppendTimestamp appends a timestamp of milliseconds since the Unix epoch.
func AppendTimestamp(b []byte, ms int64) []byte {
	return binary.BigEndian.AppendUint64(append(b, codeTimestamp), uint64(ms))
}

// AppendUUID appends a UUID.
func AppendUUID(b []byte, id [16]byte) []byte { return append(append(b, codeUUID), id[:]...) }

// AppendBinary appends a binary.
func AppendBinary(b, data []byte) []byte { return appendVariable(b, codeBinary, data) }

// AppendBinaryHead appends the start of a binary, which size bytes must follow.
func AppendBinaryHead(b []byte, size int) []byte { return appendSize(b, codeBinary, size) }

// AppendString appends a string, which should be UTF-8.
func AppendString[S string | []byte](b []byte, s S) []byte { return appendVariable(b, codeString, s) }

// AppendSymbol appends a symbol, which should be ASCII.
func AppendSymbol[S string | []byte](b []byte, s S) []byte { return appendVariable(b, codeSymbol, s) }

func appendVariable[S string | []byte](b []byte, code byte, s S) []byte {
	return append(appendSize(b, code, len(s)), s...)
}

func appendSize(b []byte, code byte, size int) []byte {
	if size <= math.MaxUint8 {
		return append(b, code, byte(size))
	}
	return binary.BigEndian.AppendUint32(append(b, code+wide), uint32(size))
}

// AppendDescriptor appends the start of a described value, which one value must follow.
func AppendDescriptor(b []byte, d Descriptor) []byte {
	return AppendUlong(append(b, codeDescribed), uint64(d))
}

// compoundHead is the length of the code, size and count of a wide list, map or array.
const compoundHead = 9

// BeginList starts a list. The caller appends its elements, and passes start to Finish.
func BeginList(b []byte) (_ []byte, start int) { return beginCompound(b, codeList) }

// BeginMap starts a map. The caller appends keys and values in turn, and passes start to Finish.
func BeginMap(b []byte) (_ []byte, start int) { return beginCompound(b, codeMap) }

func beginCompound(b []byte, code byte) (_ []byte, start int) {
	return append(b, code+wide, 0, 0, 0, 0, 0, 0, 0, 0), len(b)
}

// Finish completes the list or map at b[start:], in its shortest encoding.
func Finish(b []byte, start int) []byte {
	count := 0
	for rest := b[start+compoundHead:]; len(rest) > 0; count++ {
		_, rest = next(rest)
	}
	return endCompound(b, start, count)
}

func endCompound(b []byte, start, count int) []byte {
	code, elements := b[start]-wide, b[start+compoundHead:]
	switch {
	case count == 0 && code == codeList:
		return append(b[:start], codeList0)
	case len(elements) < math.MaxUint8:
		return append(append(b[:start], code, byte(1+len(elements)), byte(count)), elements...)
	}
	binary.BigEndian.PutUint32(b[start+1:], uint32(4+len(elements)))
	binary.BigEndian.PutUint32(b[start+5:], uint32(count))
	return b
}

// AppendSymbolArray appends an array of symbols.
func AppendSymbolArray(b []byte, symbols ...string) []byte {
	return appendTextArray(b, codeSymbol, symbols)
}

// AppendStringArray appends an array of strings.
func AppendStringArray[S string | []byte](b []byte, texts ...S) []byte {
	return appendTextArray(b, codeString, texts)
}

func appendTextArray[S string | []byte](b []byte, code byte, texts []S) []byte {
	b, start := beginCompound(b, codeArray)
	b = append(b, code+wide)
	for _, s := range texts {
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(s))), s...)
	}
	return endCompound(b, start, len(texts))
}

// AppendMapArray appends an array of the maps that the caller has encoded one after another.
func AppendMapArray(b, maps []byte) []byte {
	b, start := beginCompound(b, codeArray)
	b = append(b, codeMap+wide)
	n := 0
	for ; len(maps) > 0; n++ {
		var m Value
		m, maps = next(maps)
		count, entries := m.contents()
		b = binary.BigEndian.AppendUint32(b, uint32(4+len(entries)))
		b = append(binary.BigEndian.AppendUint32(b, uint32(count)), entries...)
	}
	return endCompound(b, start, n)
}

// ValueOf returns the one value that the Append functions wrote to b, without checking it. Use
// Parse for bytes from elsewhere.
func ValueOf(b []byte) Value { return Value{b[0], b[1:]} }

// Bool returns a boolean. Like the following constructors it allocates, so hot paths append.
func Bool(v bool) Value { return ValueOf(AppendBool(nil, v)) }

// Uint returns a uint.
func Uint(n uint32) Value { return ValueOf(AppendUint(nil, n)) }

// Ulong returns a ulong.
func Ulong(n uint64) Value { return ValueOf(AppendUlong(nil, n)) }

// String returns a string.
func String(s string) Value { return ValueOf(AppendString(nil, s)) }

// Symbol returns a symbol.
func Symbol(s string) Value { return ValueOf(AppendSymbol(nil, s)) }

// List returns a list.
func List(elements ...Value) Value { return compound(codeList, elements) }

// Map returns a map of keys and values, given in turn.
func Map(pairs ...Value) Value { return compound(codeMap, pairs) }

func compound(code byte, elements []Value) Value {
	b, start := beginCompound(nil, code)
	for _, e := range elements {
		b = e.Append(b)
	}
	return ValueOf(endCompound(b, start, len(elements)))
}

// Describe returns v with a descriptor, which is a symbol or a ulong.
func Describe(descriptor, v Value) Value {
	return Value{codeDescribed, v.Append(descriptor.Append(nil))}
}
