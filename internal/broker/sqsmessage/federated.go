package sqsmessage

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"math"
	"strconv"

	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/lib/awskey"
	"github.com/polylog-mq/polylog/internal/record"
)

// A federation link carries an SNS message over AMQP, which drops its attributes' types, renames some headers and adds
// others. The header headerManifest lets the downstream restore the message. Its name is not a valid attribute name.
const headerManifest = "sqs.sns:manifest"

// manifest is the JSON value of headerManifest.
type manifest struct {
	ID         string            `json:"id"`
	Subject    string            `json:"subject,omitempty"`
	Group      string            `json:"group,omitempty"`
	Attributes []listedAttribute `json:"attributes,omitempty"`
}

// listedAttribute is an attribute whose value is that of the header with the digest, whatever its name.
type listedAttribute struct {
	Name   string `json:"name"`
	Type   string `json:"type"`
	Digest string `json:"digest"`
}

func digest(value []byte) string {
	sum := sha256.Sum256(value)
	return hex.EncodeToString(sum[:8])
}

// FederatedRecord is Record for the queue of a federation link, with the id, subject and time of e.
func (m *Message) FederatedRecord(e *Envelope) record.Record {
	bare, list := *m, manifest{ID: e.MessageID, Subject: e.Subject, Group: string(m.Group)}
	bare.Attributes = nil
	r := bare.Record(e.Time)
	for i, a := range m.Attributes {
		list.Attributes = append(list.Attributes, listedAttribute{a.Name, a.Type, digest(a.Value)})
		if isInterpreted(a.Name, a.Value) {
			a.Name = headerManifest + ":" + strconv.Itoa(i)
		}
		r.Headers.Add(a.Name, a.Value)
	}
	encoded, _ := json.Marshal(list) // cannot fail: only strings
	r.Headers.Add(headerManifest, encoded)
	return r
}

// isInterpreted reports whether a server on the way would act on the header, or drop it.
func isInterpreted(name string, value []byte) bool {
	switch name {
	case "CC", "BCC", "x-received-from", headerDeduplication, headerTrace, headerSender, deadletter.HeaderDeaths:
		return true
	}
	return len(name) > math.MaxUint8 || record.HiddenHeader([]byte(name), value)
}

// restoreFederated replaces the attributes with those of the record's manifest, if it has one. Any client can write a
// manifest, so invalid entries are left out, and each header is used once.
func (m *Received) restoreFederated(r *record.Record) {
	encoded, ok := r.Headers.Get(headerManifest)
	if !ok {
		return
	}
	var list manifest
	if json.Unmarshal(encoded, &list) != nil || !IsText(r.Value) {
		return
	}
	m.FederatedID, m.Subject, m.Attributes = list.ID, list.Subject, nil
	if awskey.IsGroupID([]byte(list.Group)) {
		m.Group = []byte(list.Group)
	}
	values := map[string][][]byte{}
	for _, value := range r.Headers.All() {
		d := digest(value)
		values[d] = append(values[d], value)
	}
	for _, a := range list.Attributes {
		same := values[a.Digest]
		if len(same) == 0 {
			continue
		}
		values[a.Digest] = same[1:]
		if IsText([]byte(a.Type)) {
			m.addTyped(a.Name, a.Type, same[0])
		}
	}
}
