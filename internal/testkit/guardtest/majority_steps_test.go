package guardtest

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"io"
	"net"
	"regexp"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/record"
)

var (
	placeholder  = regexp.MustCompile(`<\w+>`)
	kafkaFailure = regexp.MustCompile(`ErrorCode:[^0]`)
	// httpFailure matches a response with status 200 that confirms nothing.
	httpFailure = regexp.MustCompile(`SenderFault|"ErrorCode"|"routed":false|^200 OK \[\]`)
)

// step builds the request for a step of a row; see confirmations.
func (d *dialogue) step(step string) (p pending) {
	text := placeholder.ReplaceAllStringFunc(strings.ReplaceAll(step, "$", d.name), d.expand)
	verb, rest, _ := strings.Cut(text, " ")
	switch service, operation, isAWS := strings.Cut(verb, ":"); {
	case verb == "kafka":
		p = d.kafkaStep(rest)
	case verb == "amqp":
		p = d.amqpStep(strings.Fields(rest))
	case verb == "mqtt":
		p = d.mqttStep(strings.Fields(rest))
	case verb == "stomp":
		p = d.stompStep(rest)
	case verb == "amqp10":
		p = d.amqp10Step(rest)
	case verb == "redis":
		p = d.redisStep(strings.Split(rest, ", "))
	case isAWS:
		p = d.httpStep(&awsProtocol, awsRequest(awsServices[service], operation, rest, root, password))
	default:
		path, body, _ := strings.Cut(rest, " ")
		to := &registryProtocol
		if strings.HasPrefix(path, "/v1/") || strings.HasPrefix(path, "/api/") {
			to = &httpProtocol
		}
		p = d.httpStep(to, httpRequest(verb+" "+path, basic("guest", "guest")+"Content-Type: application/json\r\n", body))
	}
	p.what = step
	return p
}

func (d *dialogue) expand(name string) string {
	var value any
	name = strings.Trim(name, "<>")
	switch name {
	case "id":
		value = d.Broker().Metadata.Topic(d.name).UUID
	case "batch":
		value = batchOf(1)
	case "idempotent", "transactional":
		header := record.Template(record.None)
		header.ProducerID, _ = strconv.ParseInt(d.field("ProducerID"), 10, 64)
		header.ProducerEpoch, header.BaseSequence = 0, 0
		if name == "transactional" {
			header.Attributes |= 1 << 4
		}
		var b record.Builder
		b.Reset(header)
		b.Add(testRecord("plain"))
		value, _ = b.Batch()
	default:
		return d.field(name)
	}
	text, _ := json.Marshal(value)
	return string(text)
}

func (d *dialogue) conn(p *protocol) net.Conn {
	if d.conns[p] == nil {
		d.conns[p] = d.connect(p, "")
		if p == &amqpProtocol {
			amqpLogIn(d.conns[p], "guest", "guest")
		}
	}
	return d.conns[p]
}

func (d *dialogue) httpStep(p *protocol, request []byte) pending {
	return pending{conn: d.connect(p, ""), request: request, confirmed: func(c net.Conn) (string, bool) {
		defer c.Close()
		answer := httpAnswer(c, nil)
		emptyReceive := bytes.Contains(request, []byte(".ReceiveMessage")) && !strings.Contains(answer, "ReceiptHandle")
		return answer, strings.HasPrefix(answer, "20") && !httpFailure.MatchString(answer) && !emptyReceive
	}}
}

func (d *dialogue) kafkaStep(text string) pending {
	name, fields, _ := strings.Cut(text, " ")
	var req kmsg.Request
	for key := range int16(kmsg.MaxKey + 1) {
		if kmsg.NameForKey(key) == name {
			req = kmsg.RequestForKey(key)
		}
	}
	decoder := json.NewDecoder(strings.NewReader(fields))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(req); err != nil {
		d.t.Fatalf("%s: %v", text, err)
	}
	frame := kafkaFrame(req)
	return pending{conn: d.conn(&kafkaProtocol), request: frame, confirmed: func(c net.Conn) (string, bool) {
		answer := kafkaAnswer(c, frame)
		return answer, strings.Contains(answer, "ErrorCode:0") && !kafkaFailure.MatchString(answer)
	}}
}

// redisStep judges the commands by all replies before that of a final PING.
func (d *dialogue) redisStep(commands []string) pending {
	p := pending{conn: d.conn(&redisProtocol), confirmed: func(c net.Conn) (string, bool) {
		var replies []string
		for lines := bufio.NewScanner(c); lines.Scan(); {
			line := lines.Text()
			replies = append(replies, line)
			if line == "+PONG" || line == "*-1" || strings.HasPrefix(line, "-") {
				return strings.Join(replies, " "), line == "+PONG"
			}
		}
		return "", false
	}}
	for _, command := range append(commands, "PING") {
		p.request = append(p.request, redisCommand(command)...)
	}
	return p
}

// amqpStep sends methods. The last word names the method that confirms them.
func (d *dialogue) amqpStep(words []string) pending {
	name, fanout := []byte(d.name), []byte("amq.fanout")
	methods := map[string]wire.Method{
		"confirm.select": &wire.ConfirmSelect{}, "tx.select": &wire.TxSelect{}, "tx.commit": &wire.TxCommit{},
		"get": &wire.BasicGet{Queue: name},
		"ack": &wire.BasicAck{DeliveryTag: 1}, "reject": &wire.BasicReject{DeliveryTag: 1},
		"queue.declare": &wire.QueueDeclare{Queue: name, Durable: true}, "queue.delete": &wire.QueueDelete{Queue: name},
		"queue.bind": &wire.QueueBind{Queue: name, Exchange: fanout}, "queue.unbind": &wire.QueueUnbind{Queue: name, Exchange: fanout},
		"queue.purge":      &wire.QueuePurge{Queue: name},
		"exchange.declare": &wire.ExchangeDeclare{Exchange: name, Type: []byte("direct"), Durable: true},
		"exchange.delete":  &wire.ExchangeDelete{Exchange: name},
		"exchange.bind":    &wire.ExchangeBind{Destination: name, Source: fanout},
		"exchange.unbind":  &wire.ExchangeUnbind{Destination: name, Source: fanout},
	}
	last := len(words) - 1
	p := pending{conn: d.conn(&amqpProtocol), confirmed: func(c net.Conn) (string, bool) { return awaitMethod(c, words[last]) }}
	for _, word := range words[:last] {
		if word == "publish" {
			p.request = append(p.request, amqpMessages(d.name, name)...)
		} else {
			p.request = append(p.request, amqpMethods(methods[word])...)
		}
	}
	return p
}

func awaitMethod(c net.Conn, want string) (answer string, ok bool) {
	for {
		var head [7]byte
		if _, err := io.ReadFull(c, head[:]); err != nil {
			return err.Error(), false
		}
		payload := make([]byte, binary.BigEndian.Uint32(head[3:])+1)
		if _, err := io.ReadFull(c, payload); err != nil {
			return err.Error(), false
		}
		switch id, args, _ := wire.SplitMethod(payload[:len(payload)-1]); id.String() {
		case want, "basic.nack", "basic.get-empty", "channel.close", "connection.close":
			return id.String() + " " + string(args), id.String() == want
		}
	}
}
