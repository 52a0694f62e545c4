package convert

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
	"github.com/polylog-mq/polylog/internal/record"
)

var (
	long   = strings.Repeat("a", 256)
	footer = section(wire.DescFooter, wire.Map(sym("x-sum"), wire.Uint(1)))
	// full has every field that converts in both directions, encoded as the Encoder does.
	full = header(wire.Bool(true), raw("\x50\x07"), wire.Uint(900), wire.Bool(true), wire.Uint(0)) +
		annotations(sym("x-basic-type"), str("t"), sym("x-cc"), wire.List(str("c")), sym("x-exchange"), str("e"),
			sym("x-map"), wire.Map(sym("a"), null), sym("x-routing-key"), str("k")) +
		properties([]wire.Value{
			uuid, bin("u"), null, null, str("/queues/a%2F%C3%A4%20~"), str("c"),
			sym("text/plain"), sym("gzip"), null, instant(5000), str("g"), null, null,
		}) +
		application(str("n"), wire.Uint(1)) + data
)

var bodies = []struct {
	sections, value string // an empty value means the sections
	plain           bool   // AMQP 0-9-1 shows the value and no type
}{
	{data, "body", true},
	{section(wire.DescData, bin(long)), long, true},
	{"\x00\xa3\x10amqp:data:binary\xb0\x00\x00\x00\x01x", "x", true},
	{section(wire.DescValue, str("{}")), "{}", false},
	{section(wire.DescValue, bin("x")), "x", false},
	{sections: section(wire.DescValue, str("\xff"))},
	{sections: section(wire.DescValue, null)},
	{sections: section(wire.DescSequence, wire.List(null)) + section(wire.DescSequence, wire.List())},
	{sections: data + data},
}

func TestBodies(t *testing.T) {
	for _, x := range bodies {
		r := publish(t, section(wire.DescDeliveryAnnotations, wire.Map())+x.sections+footer)
		if x.value == "" {
			x.value = x.sections
		}
		same(t, r.Value, x.value)
		same(t, deliver(t, read(r)).bare(), x.sections+footer)
		body, text := present(t, read(r))
		if x.plain {
			same(t, text+body, x.value)
			continue
		}
		same(t, text+body, "type=amqp-1.0;"+x.sections)
		shovelled := message.Delivery{Message: *new(message.Converter).Present(read(r))}
		same(t, deliver(t, &shovelled).bare(), x.sections)
	}
}

func TestPropertiesFor091(t *testing.T) {
	for _, x := range []struct{ payload, want string }{
		{full, "content-type=text/plain;content-encoding=gzip;correlation-id=c;reply-to=a/ä ~;message-id=" + urn +
			`;type=t;user-id=u;app-id=g;priority=7;timestamp=5;CC=["c"];x-map={"a":null};n=1;`},
		{properties([]wire.Value{wire.Ulong(7), CorrelationID: bin("b")}) + data, "message-id=7;x-correlation-id=b;"},
		{properties([]wire.Value{str(long), GroupID: str(long)}) + data, "x-message-id=" + long + ";"},
		{properties([]wire.Value{UserID: bin("\xff"), ReplyTo: str("/exchanges/x")}) + data, "reply-to=/exchanges/x;user-id=\xff;"},
		{properties([]wire.Value{UserID: bin(""), ReplyTo: str("/queues/%4"), CreationTime: instant(-1)}) + data, ""},
		{annotations(sym("plain"), null, wire.Ulong(1), null, sym("x-death"), null, sym("x-id"), uuid) + data, "x-id=" + urn + ";"},
		{application(str("CC"), str("a"), str("BCC"), str("b"), str(long), null, str("big"), wire.Ulong(1<<63), str("z"), sym("s")) + data, "z=s;"},
	} {
		d := read(publish(t, x.payload))
		_, text := present(t, d)
		same(t, text, x.want)
		sent, _ := Split([]byte(x.payload))
		same(t, deliver(t, d).bare(), sent.bare())
	}
}

func TestMessagesOfOtherProtocols(t *testing.T) {
	d := read(publish(t, full))
	d.Sections = nil
	same(t, deliver(t, d).payload, full)

	r := record.Record{Timestamp: -1, Key: []byte("id"), Value: []byte("body"), Offset: 9}
	for _, h := range [][2]string{{"a", "1"}, {"a", "\xff"}, {"\xff", "no name"}, {"x-exchange", "forged"}} {
		r.Headers.Add(h[0], []byte(h[1]))
	}
	d = read(r)
	d.Streamed, d.Attempts = true, 2
	same(t, deliver(t, d).payload, header(wire.Bool(true), null, null, wire.Bool(false), wire.Uint(2))+
		annotations(sym("x-exchange"), str(""), sym("x-routing-key"), str("q"), sym("x-stream-offset"), raw("\x55\x09"))+
		application(str("a"), bin("\xff"), str("key"), str("id"))+data)

	// An encoded body cannot bring properties, such as an unchecked user-id.
	body := properties([]wire.Value{UserID: bin("admin")}) + data
	p := field.Properties{Flags: field.HasType, Type: typeEncoded}
	d = &message.Delivery{Message: message.Message{Properties: p.AppendTo(nil), Body: []byte(body)}}
	same(t, deliver(t, d).bare(), section(wire.DescData, bin(body)))
}

func TestRefusedMessages(t *testing.T) {
	value := section(wire.DescValue, null)
	for want, payloads := range map[error][]string{
		wire.ErrMalformed: {
			"", header(), data[:5], data + "\x40", data + header(), header() + header() + data, value + value, data + value,
			data + footer + data, section(wire.DescData, str("")), section(wire.DescOpen, null) + data, header(null, wire.Uint(256)) + data,
		},
		ErrInvalidField: {
			annotations(sym("x-cc"), str("a")) + data, annotations(sym("x-cc"), wire.List(null)) + data,
			properties([]wire.Value{UserID: bin(long)}) + data, properties([]wire.Value{UserID: wire.List()}) + data,
			application(str("a"), str(strings.Repeat("a", maxEnvelope))) + data,
		},
	} {
		for _, payload := range payloads {
			if _, err := new(Decoder).Decode([]byte(payload), new(message.Message)); !errors.Is(err, want) {
				t.Errorf("%.40q: got %v, want %v", payload, err, want)
			}
		}
	}
}

func TestForwardedChangesWin(t *testing.T) {
	fields := []wire.Value{wire.Ulong(1), Subject: str("s"), CorrelationID: str("old"), ReplyToGroupID: null}
	original := publish(t, properties(fields)+application(str("a"), uuid, str("b"), null, str("x-c"), null)+section(wire.DescValue, str("x")))
	r := record.Record{Key: []byte("id"), Value: []byte(long + "\xff")}
	for name, value := range original.Headers.All() {
		if slices.Contains([]string{"correlation-id", "b", "x-c"}, string(name)) {
			value = []byte("new")
		}
		r.Headers.Add(string(name), value)
	}
	fields[CorrelationID] = str("new")
	same(t, deliver(t, read(r)).bare(), properties(fields)+
		application(str("a"), uuid, str("b"), str("new"), str("key"), str("id"), str("x-c"), str("new"))+
		section(wire.DescValue, bin(long+"\xff")))

	d := read(publish(t, data))
	d.Sections = read(publish(t, properties([]wire.Value{UserID: bin("admin")})+data)).Sections
	same(t, deliver(t, d).bare(), properties(make([]wire.Value, PropertyFields))+data)
}

func merge(t testing.TB, old []byte, update ...wire.Value) []byte {
	t.Helper()
	merged, err := MergeAnnotations(old, wire.Map(update...))
	if err != nil {
		t.Fatal(err)
	}
	return merged
}

func TestModifiedAnnotations(t *testing.T) {
	r := publish(t, annotations(sym("x-a"), str("published"), sym("x-b"), str("published"))+data)
	first := merge(t, nil, sym("x-b"), sym("first"), sym("x-c"), instant(1500), sym("x-exchange"), str("forged"))
	d := read(*deadletter.WithAnnotations(deadletter.WithAnnotations(&r, first), merge(t, first, sym("x-b"), str("second"))))
	same(t, deliver(t, d).encoded(partAnnotations, partFooter), annotations(sym("x-a"), str("published"), sym("x-b"), str("second"),
		sym("x-c"), instant(1500), sym("x-exchange"), str("e"), sym("x-routing-key"), str("k"))+data)
	_, text := present(t, d)
	same(t, text, "x-a=published;x-b=second;x-c=1;")
	if _, err := MergeAnnotations(nil, wire.Map(sym("CC"), null)); !errors.Is(err, ErrInvalidField) {
		t.Errorf("a reserved key: got %v", err)
	}
}

func TestDeadLetter(t *testing.T) {
	bare := application(str("z"), uuid, str("a"), null) + data
	r := publish(t, header(null, null, wire.Uint(9))+annotations(sym("x-cc"), wire.List(str("c")))+bare)
	death := deadletter.Death{Queue: "q", Reason: "expired", Count: 2, Time: 3000, Exchange: "e", Keys: []string{"k"}, Rekeyed: true}
	r, _ = deadletter.Letter(&r, []deadletter.Death{death}, []byte("dlx"), []byte("dead"))
	s := deliver(t, read(r))
	same(t, s.encoded(partHeader, partHeader), header(wire.Bool(false), null, null, wire.Bool(false), wire.Uint(0)))
	same(t, s.bare(), bare)
	_, republished := present(t, read(publish(t, string(s.encoded(partHeader, partAnnotations))+data)))
	same(t, republished, "x-first-death-exchange=e;x-first-death-queue=q;x-first-death-reason=expired;"+
		"x-last-death-exchange=e;x-last-death-queue=q;x-last-death-reason=expired;"+
		`x-death=[{"original-expiration":"9","queue":"q","reason":"expired","count":2,"time":3,"exchange":"e","routing-keys":["k"]}];`)
}

// These bytes are stored (docs/format/message-headers.md), and must not change.
func TestStoredForms(t *testing.T) {
	sections, _ := publish(t,
		header()+properties(nil)+"\x00Sw\xb1\x00\x00\x00\x01x"+section(wire.DescFooter, wire.Map())).Headers.Get("amqp.sections")
	same(t, sections, "\xffPL\x01\x83\x04\x00Ss\x45\x03\x00Sw\x00Sx\xc1\x01\x00")
	same(t, merge(t, nil, sym("x-a"), wire.Bool(true), sym("x-b"), sym("")),
		"\xffPL\x01\x0f\x03x-at\x01\x03x-bS\x00\x00\x00\x00\xc1\x08\x02\xa3\x03x-b\xa3\x00")
}

func TestTable(t *testing.T) {
	m := wire.Map(str("k"), wire.List(null, wire.Bool(true), raw("\x50\xff"), raw("\x51\xff"), raw("\x60\xff\x01"), raw("\x61\xff\x01"),
		wire.Uint(1<<31), raw("\x54\xff"), raw("\x55\xff"), raw("\x72abcd"),
		raw("\x82abcdefgh"), instant(1000), bin("\xff"), wire.Map(sym("a"), str("b"))))
	table, err := Table(m)
	if err != nil || !table.Valid() {
		t.Fatalf("got %q, %v", table, err)
	}
	same(t, AppendMap(nil, table), string(m.Append(nil)))
	for range maxNesting {
		m = wire.Map(str("k"), m)
	}
	for _, v := range []wire.Value{m, wire.List(), wire.Map(null, null), wire.Map(str("k"), wire.List(wire.Ulong(1<<63)))} {
		if _, err := Table(v); !errors.Is(err, ErrInvalidField) {
			t.Errorf("%x: got %v", v.Append(nil), err)
		}
	}
}

func TestAddresses(t *testing.T) {
	to, _ := new(Decoder).Decode([]byte(properties([]wire.Value{To: str(QueueAddress("a+b/%"))})+data), new(message.Message))
	same(t, to, "/queues/a%2Bb%2F%25")
}

func TestConversionsDoNotAllocate(t *testing.T) {
	var decoder Decoder
	payload, d := []byte(full), new(message.Delivery)
	if n := testing.AllocsPerRun(10, func() {
		decoder.Decode(payload, &d.Message)
		encoder.Encode(d)
		d.Sections = nil
		encoder.Encode(d)
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkConvert(b *testing.B) {
	for name, payload := range map[string][]byte{"plain": []byte(header(wire.Bool(true)) + data), "full": []byte(full)} {
		d := read(publish(b, string(payload)))
		b.Run("decode/"+name, func(b *testing.B) {
			var decoder Decoder
			for b.Loop() {
				decoder.Decode(payload, &d.Message)
			}
		})
		b.Run("encode/"+name, func(b *testing.B) {
			for b.Loop() {
				encoder.Encode(d)
			}
		})
	}
}

// Every accepted message comes back with its bare message unchanged.
func FuzzPublished(f *testing.F) {
	f.Add(full)
	for _, x := range bodies {
		f.Add(x.sections + footer)
	}
	f.Fuzz(func(t *testing.T, payload string) {
		if _, err := new(Decoder).Decode([]byte(payload), new(message.Message)); err != nil {
			return
		}
		sent, _ := Split([]byte(payload))
		d := read(publish(t, payload))
		d.Annotations, _ = MergeAnnotations(nil, sent.MessageAnnotations)
		same(t, deliver(t, d).bare(), sent.bare())
		present(t, d)
	})
}

// Consumers receive a well-formed message whatever a Kafka client wrote into the internal headers.
func FuzzStored(f *testing.F) {
	for _, x := range bodies {
		d := read(publish(f, strings.TrimSuffix(full, data)+x.sections+footer))
		f.Add(d.Properties, d.Sections, merge(f, nil, sym("x-a"), uuid), d.Body)
	}
	f.Fuzz(func(t *testing.T, properties, sections, annotations, body []byte) {
		r := record.Record{Value: body}
		r.Headers.Add(record.HeaderAMQPSections, sections)
		r.Headers.Add(record.HeaderAMQPProperties, properties)
		r.Headers.Add(record.HeaderAMQPAnnotations, annotations)
		deliver(t, read(r))
		present(t, read(r))
	})
}
