package wire

// Kind is the type of a value, whichever of its encodings is used (§1.6).
type Kind uint8

// The kinds of values.
const (
	kindInvalid Kind = iota
	KindNull
	KindBool
	KindUbyte
	KindUshort
	KindUint
	KindUlong
	KindByte
	KindShort
	KindInt
	KindLong
	KindFloat
	KindDouble
	KindDecimal
	KindChar
	KindTimestamp
	KindUUID
	KindBinary
	KindString
	KindSymbol
	KindList
	KindMap
	KindArray
	KindDescribed
)

// The format codes. Adding wide to a code with a one-byte size gives the code with four bytes.
const (
	codeDescribed  = 0x00
	codeNull       = 0x40
	codeTrue       = 0x41
	codeFalse      = 0x42
	codeUint0      = 0x43
	codeUlong0     = 0x44
	codeList0      = 0x45
	codeUbyte      = 0x50
	codeByte       = 0x51
	codeSmallUint  = 0x52
	codeSmallUlong = 0x53
	codeSmallInt   = 0x54
	codeSmallLong  = 0x55
	codeBool       = 0x56
	codeUshort     = 0x60
	codeShort      = 0x61
	codeUint       = 0x70
	codeInt        = 0x71
	codeFloat      = 0x72
	codeChar       = 0x73
	codeDecimal32  = 0x74
	codeUlong      = 0x80
	codeLong       = 0x81
	codeDouble     = 0x82
	codeTimestamp  = 0x83
	codeDecimal64  = 0x84
	codeDecimal128 = 0x94
	codeUUID       = 0x98
	codeBinary     = 0xa0
	codeString     = 0xa1
	codeSymbol     = 0xa3
	codeList       = 0xc0
	codeMap        = 0xc1
	codeArray      = 0xe0

	wide = 0x10
)

var kinds = [256]Kind{
	codeDescribed: KindDescribed, codeNull: KindNull,
	codeTrue: KindBool, codeFalse: KindBool, codeBool: KindBool,
	codeUbyte: KindUbyte, codeUshort: KindUshort, codeByte: KindByte, codeShort: KindShort,
	codeUint0: KindUint, codeSmallUint: KindUint, codeUint: KindUint,
	codeUlong0: KindUlong, codeSmallUlong: KindUlong, codeUlong: KindUlong,
	codeSmallInt: KindInt, codeInt: KindInt, codeSmallLong: KindLong, codeLong: KindLong,
	codeFloat: KindFloat, codeDouble: KindDouble,
	codeDecimal32: KindDecimal, codeDecimal64: KindDecimal, codeDecimal128: KindDecimal,
	codeChar: KindChar, codeTimestamp: KindTimestamp, codeUUID: KindUUID,
	codeBinary: KindBinary, codeBinary + wide: KindBinary,
	codeString: KindString, codeString + wide: KindString,
	codeSymbol: KindSymbol, codeSymbol + wide: KindSymbol,
	codeList0: KindList, codeList: KindList, codeList + wide: KindList,
	codeMap: KindMap, codeMap + wide: KindMap,
	codeArray: KindArray, codeArray + wide: KindArray,
}

// widths gives, by the high four bits of a code, the length of a fixed-width value, or that of
// the size and count fields of any other.
var widths = [16]uint8{0x5: 1, 0x6: 2, 0x7: 4, 0x8: 8, 0x9: 16, 0xa: 1, 0xb: 4, 0xc: 1, 0xd: 4, 0xe: 1, 0xf: 4}

func width(code byte) int { return int(widths[code>>4]) }
