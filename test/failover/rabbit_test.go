package failover

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	paho "github.com/eclipse/paho.mqtt.golang"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/polylog-mq/polylog/internal/testkit/stompclient"
	"github.com/polylog-mq/polylog/test/lab"
)

// The clients of RabbitMQ's protocols have one connection, which ends with the context. They reconnect after any error.

func openChannel(ctx context.Context, address string) (*amqp.Channel, error) {
	config := amqp.Config{Dial: func(string, string) (net.Conn, error) { return dial(ctx, address) }}
	conn, err := amqp.DialConfig("amqp://"+lab.User+":"+lab.Password+"@"+address, config)
	if err != nil {
		return nil, err
	}
	return conn.Channel()
}

func createQueue(ctx context.Context, s *session) (string, error) {
	ch, err := openChannel(ctx, s.w.peers[0].addresses["amqp"]) // also for STOMP
	if err != nil {
		return "", err
	}
	_, err = ch.QueueDeclare(s.object, true, false, false, false, nil)
	return s.object, err
}

func produceAMQP(ctx context.Context, s *session) error {
	ch, err := openChannel(ctx, s.address)
	if err != nil {
		return err
	}
	if err := ch.Confirm(false); err != nil {
		return err
	}
	return s.send(ctx, func(body string) error {
		m := amqp.Publishing{Body: []byte(body), DeliveryMode: amqp.Persistent}
		confirm, err := ch.PublishWithDeferredConfirm("", s.object, false, false, m)
		if err != nil {
			return err
		}
		confirmed, err := confirm.WaitContext(ctx)
		if err == nil && !confirmed {
			return errors.New("the message was not confirmed")
		}
		return err
	})
}

func consumeAMQP(ctx context.Context, s *session) error {
	ch, err := openChannel(ctx, s.address)
	if err != nil {
		return err
	}
	deliveries, err := ch.Consume(s.object, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	for d := range deliveries {
		s.receive(string(d.Body))
		if err := d.Ack(false); err != nil {
			return err
		}
	}
	return errors.New("the consumer has ended")
}

// declareQueues declares and deletes a queue in place of each message. Both change the metadata, and are logged.
func declareQueues(ctx context.Context, s *session) error {
	ch, err := openChannel(ctx, s.address)
	if err != nil {
		return err
	}
	return s.send(ctx, func(body string) error {
		queue, err := ch.QueueDeclare(s.object+"_"+body, true, false, false, false, nil)
		if err != nil {
			return err
		}
		_, err = ch.QueueDelete(queue.Name, false, false, false)
		return err
	})
}

// useExclusiveQueue returns a client that sends each message to itself, through an exclusive queue. The queue has the
// same name on every connection if named is set; otherwise the server chooses one.
func useExclusiveQueue(named bool) func(context.Context, *session) error {
	return func(ctx context.Context, s *session) error {
		ch, err := openChannel(ctx, s.address)
		if err != nil {
			return err
		}
		name := ""
		if named {
			name = s.object
		}
		queue, err := ch.QueueDeclare(name, false, false, true, false, nil)
		if err != nil {
			return err
		}
		deliveries, err := ch.Consume(queue.Name, "", true, false, false, false, nil)
		if err != nil {
			return err
		}
		return s.send(ctx, func(body string) error {
			if err := ch.Publish("", queue.Name, false, false, amqp.Publishing{Body: []byte(body)}); err != nil {
				return err
			}
			for d := range deliveries {
				if string(d.Body) == body {
					return nil
				}
			}
			return errors.New("the consumer has ended")
		})
	}
}

func openAMQP10(ctx context.Context, address string) (*amqp10.Session, error) {
	socket, err := dial(ctx, address)
	if err != nil {
		return nil, err
	}
	conn, err := amqp10.NewConn(ctx, socket, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain(lab.User, lab.Password)})
	if err != nil {
		return nil, err
	}
	return conn.NewSession(ctx, nil)
}

func produceAMQP10(ctx context.Context, s *session) error {
	links, err := openAMQP10(ctx, s.address)
	if err != nil {
		return err
	}
	sender, err := links.NewSender(ctx, "/queues/"+s.object, nil)
	if err != nil {
		return err
	}
	return s.send(ctx, func(body string) error {
		// Send would take the outcome "released" for a success.
		receipt, err := sender.SendWithReceipt(ctx, amqp10.NewMessage([]byte(body)), nil)
		if err != nil {
			return err
		}
		outcome, err := receipt.Wait(ctx)
		if _, accepted := outcome.(*amqp10.StateAccepted); err == nil && !accepted {
			return fmt.Errorf("the outcome is %T", outcome)
		}
		return err
	})
}

func consumeAMQP10(ctx context.Context, s *session) error {
	links, err := openAMQP10(ctx, s.address)
	if err != nil {
		return err
	}
	receiver, err := links.NewReceiver(ctx, "/queues/"+s.object, nil)
	if err != nil {
		return err
	}
	for {
		m, err := receiver.Receive(ctx, nil)
		if err != nil {
			return err
		}
		s.receive(string(m.GetData()))
		if err := receiver.AcceptMessage(ctx, m); err != nil {
			return err
		}
	}
}

// connectMQTT returns a connected client, and a context that ends with its connection.
func connectMQTT(ctx context.Context, s *session, options *paho.ClientOptions) (paho.Client, context.Context, error) {
	connected, lose := context.WithCancelCause(ctx)
	options.AddBroker("tcp://" + s.address).SetProtocolVersion(4).SetUsername(lab.User).SetPassword(lab.Password).SetAutoReconnect(false)
	options.SetCustomOpenConnectionFn(func(*url.URL, paho.ClientOptions) (net.Conn, error) { return dial(ctx, s.address) })
	options.SetConnectionLostHandler(func(_ paho.Client, err error) { lose(err) })
	c := paho.NewClient(options)
	return c, connected, awaitToken(connected, c.Connect())
}

func awaitToken(ctx context.Context, token paho.Token) error {
	select {
	case <-token.Done():
		return token.Error()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// subscribeMQTT starts or resumes a persistent session, and returns a context that ends with its connection.
func subscribeMQTT(ctx context.Context, s *session) (context.Context, error) {
	options := paho.NewClientOptions().SetClientID(s.object).SetCleanSession(false)
	options.SetDefaultPublishHandler(func(_ paho.Client, m paho.Message) { s.receive(string(m.Payload())) })
	c, connected, err := connectMQTT(ctx, s, options)
	if err != nil {
		return nil, err
	}
	subscription := c.Subscribe(s.object, 1, nil)
	if err := awaitToken(connected, subscription); err != nil {
		return nil, err
	}
	if code := subscription.(*paho.SubscribeToken).Result()[s.object]; code != 1 {
		return nil, fmt.Errorf("SUBACK has the code %#x", code)
	}
	return connected, nil
}

func createMQTTSession(ctx context.Context, s *session) (string, error) {
	_, err := subscribeMQTT(ctx, s)
	return "mqtt-subscription-" + s.object + "qos1", err
}

func produceMQTT(ctx context.Context, s *session) error {
	c, connected, err := connectMQTT(ctx, s, paho.NewClientOptions())
	if err != nil {
		return err
	}
	return s.send(ctx, func(body string) error { return awaitToken(connected, c.Publish(s.object, 1, false, body)) })
}

func consumeMQTT(ctx context.Context, s *session) error {
	connected, err := subscribeMQTT(ctx, s)
	if err != nil {
		return err
	}
	<-connected.Done()
	return context.Cause(connected)
}

func connectSTOMP(ctx context.Context, s *session) (*stompclient.Client, error) {
	socket, err := dial(ctx, s.address)
	if err != nil {
		return nil, err
	}
	c := stompclient.New(s.w.t, socket)
	if err := c.SetDeadline(time.Time{}); err != nil {
		return nil, err
	}
	c.Send("CONNECT|accept-version:1.2|login:" + lab.User + "|passcode:" + lab.Password)
	_, err = expectFrame(c, "CONNECTED")
	return c, err
}

func expectFrame(c *stompclient.Client, pattern string) (stompclient.Frame, error) {
	frame, err := c.Next()
	if err == nil && !frame.Matches(pattern) {
		err = fmt.Errorf("%q: %s", frame.Lines, frame.Body)
	}
	return frame, err
}

func produceSTOMP(ctx context.Context, s *session) error {
	c, err := connectSTOMP(ctx, s)
	if err != nil {
		return err
	}
	return s.send(ctx, func(body string) error {
		c.Send("SEND|destination:/amq/queue/" + s.object + "|persistent:true|receipt:" + body + "||" + body)
		_, err := expectFrame(c, "RECEIPT|receipt-id:"+body)
		return err
	})
}

func consumeSTOMP(ctx context.Context, s *session) error {
	c, err := connectSTOMP(ctx, s)
	if err != nil {
		return err
	}
	c.Send("SUBSCRIBE|id:1|ack:client-individual|destination:/amq/queue/" + s.object)
	for {
		frame, err := expectFrame(c, "MESSAGE")
		if err != nil {
			return err
		}
		s.receive(frame.Body)
		c.Send("ACK|id:" + frame.Header("ack"))
	}
}
