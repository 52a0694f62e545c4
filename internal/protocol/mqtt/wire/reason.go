package wire

import "fmt"

// Reason is a reason code (§2.4).
type Reason byte

// The reason codes that the server uses.
const (
	Success             Reason = 0x00
	NoSubscribers       Reason = 0x10
	NoSubscription      Reason = 0x11
	Unspecified         Reason = 0x80
	Malformed           Reason = 0x81
	ProtocolError       Reason = 0x82
	ImplementationError Reason = 0x83
	UnsupportedVersion  Reason = 0x84
	InvalidClientID     Reason = 0x85
	BadCredentials      Reason = 0x86
	NotAuthorized       Reason = 0x87
	ServerUnavailable   Reason = 0x88
	ShuttingDown        Reason = 0x8b
	BadAuthentication   Reason = 0x8c
	SessionTakenOver    Reason = 0x8e
	InvalidFilter       Reason = 0x8f
	InvalidTopic        Reason = 0x90
	InvalidAlias        Reason = 0x94
	PacketTooLarge      Reason = 0x95
	QuotaExceeded       Reason = 0x97
	Administrative      Reason = 0x98
	InvalidPayload      Reason = 0x99
	UseAnotherServer    Reason = 0x9c
)

// Failed reports whether the code is an error.
func (r Reason) Failed() bool { return r >= Unspecified }

// returnCode returns the CONNACK code of version 3, which has none for a packet that breaks the protocol.
func (r Reason) returnCode() (code byte, ok bool) {
	switch r {
	case Success:
		return 0, true
	case UnsupportedVersion:
		return 1, true
	case InvalidClientID:
		return 2, true
	case BadCredentials:
		return 4, true
	case NotAuthorized:
		return 5, true
	case Malformed, ProtocolError, InvalidTopic, PacketTooLarge:
		return 0, false
	default:
		return 3, true
	}
}

// Error is a reason code with its reason string.
type Error struct {
	Reason Reason
	Text   string
}

func (e *Error) Error() string { return e.Text }

// Errorf returns an *Error.
func Errorf(r Reason, format string, args ...any) error {
	return &Error{r, fmt.Sprintf(format, args...)}
}
