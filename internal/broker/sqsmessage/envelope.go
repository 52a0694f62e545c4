package sqsmessage

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"time"
)

// Envelope is what SNS says about a message that it delivers wrapped in JSON.
type Envelope struct {
	Region, Tenant, Topic string
	// SequenceNumber and Subject are left out if they are empty.
	MessageID, SequenceNumber, Subject string
	// Time is when the message was published, in ms since the Unix epoch.
	Time int64
}

// notification is the JSON form of an envelope, in Amazon's order.
type notification struct {
	Type              string                       `json:"Type"`
	MessageID         string                       `json:"MessageId"`
	SequenceNumber    string                       `json:"SequenceNumber,omitempty"`
	TopicARN          string                       `json:"TopicArn"`
	Subject           string                       `json:"Subject,omitempty"`
	Message           string                       `json:"Message"`
	Timestamp         string                       `json:"Timestamp"`
	SignatureVersion  string                       `json:"SignatureVersion,omitempty"`
	Signature         string                       `json:"Signature,omitempty"`
	SigningCertURL    string                       `json:"SigningCertURL,omitempty"`
	UnsubscribeURL    string                       `json:"UnsubscribeURL"`
	MessageAttributes map[string]envelopeAttribute `json:"MessageAttributes,omitempty"`
}

type envelopeAttribute struct {
	Type  string `json:"Type"`
	Value string `json:"Value"`
}

// unsigned is the word "unsigned" in base64. SDKs require a signature and a certificate under
// Amazon's domain even to parse an envelope, so no other server's signature could be verified.
const unsigned = "dW5zaWduZWQ="

// Wrap returns the message that carries m in the envelope. It has m's group, deduplication id,
// trace header and sender, and no attributes. m's body must be text.
func (e *Envelope) Wrap(m *Message) Message {
	origin, topic := "https://sns."+e.Region+".amazonaws.com/", TopicARN(e.Region, e.Tenant, e.Topic)
	n := notification{
		Type: "Notification", MessageID: e.MessageID, SequenceNumber: e.SequenceNumber, TopicARN: topic, Subject: e.Subject,
		Message: string(m.Body), Timestamp: time.UnixMilli(e.Time).UTC().Format("2006-01-02T15:04:05.000Z"),
		// One envelope serves all subscriptions, so that it is stored once. It cannot name one.
		UnsubscribeURL:    origin + "?Action=Unsubscribe&SubscriptionArn=" + topic,
		MessageAttributes: make(map[string]envelopeAttribute, len(m.Attributes)),
	}
	if e.SequenceNumber == "" { // Amazon does not sign the messages of FIFO topics
		n.SignatureVersion, n.Signature, n.SigningCertURL = "1", unsigned, origin+"SimpleNotificationService-unsigned.pem"
	}
	for _, a := range m.Attributes {
		if _, repeated := n.MessageAttributes[a.Name]; !repeated {
			n.MessageAttributes[a.Name] = envelopeAttribute{a.Type, a.Text()}
		}
	}
	var body bytes.Buffer
	w := json.NewEncoder(&body)
	w.SetEscapeHTML(false)
	_ = w.Encode(&n) // cannot fail: only strings
	wrapped := *m
	wrapped.Body, wrapped.Attributes = bytes.TrimSuffix(body.Bytes(), []byte("\n")), nil
	return wrapped
}

// Text returns the attribute's value, in base64 if it is binary.
func (a *Attribute) Text() string {
	if IsBinary(a.Type) {
		return base64.StdEncoding.EncodeToString(a.Value)
	}
	return string(a.Value)
}
