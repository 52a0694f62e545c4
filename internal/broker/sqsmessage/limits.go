package sqsmessage

// Limits, as Amazon has them.
const (
	// maxAttributeLen bounds the name and the type of an attribute, in bytes.
	maxAttributeLen = 256
	// maxNumberDigits bounds the significant digits of an attribute of type Number.
	maxNumberDigits = 38
	// maxTraceLen bounds an X-Amzn-Trace-Id header that becomes an attribute, in bytes.
	maxTraceLen = 1024
)
