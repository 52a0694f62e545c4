// Command bench-mqtt compares Polylog with RabbitMQ's MQTT plugin and with Mosquitto.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/mqtt"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

// about has the size of a message and the number of devices that connect at a time as arguments.
const about = "Clients use MQTT 3.1.1, messages have %d bytes, and a line fails unless all of them arrive. " +
	"Polylog has the memory settings of a 1 GB container, unless its column says 512 MB; its memory alarm fails a reconnection. " +
	"It syncs a message before the PUBACK. RabbitMQ's streams do not sync. " +
	"Mosquitto stores nothing on disk, and has one subscriber in place of the stream. " +
	"A broadcast counts deliveries, and its latency ends when every subscriber has the message.\n\n" +
	"To reconnect, all devices lose their connections at once, and return %d at a time. Each has a will, and each subscriber its own QoS 1 subscription. " +
	"There, a record or request is a device, latency is the time until a device is ready again, CPU time includes delivering the wills, " +
	"and memory is the peak since the server was restarted for that line. The idle line has the memory at its end. " +
	"To keep the run short, RabbitMQ runs only one of the largest lines."

// Columns that some lines leave out.
const (
	small    = runner.Ours + ", 512 MB"
	rabbitMQ = "rabbitmq"
)

var limit = flag.Duration("limit", 30*time.Second, "time in which all devices must connect; a slower server fails the line")

func main() {
	o := runner.Flags()
	devices := flag.Int("devices", 1000, "devices in most lines; ten times as many reconnect, and the limit on open files must be well above that")
	rabbit := o.NeutralString("rabbitmq-server", "rabbitmq-server", "path of rabbitmq-server, or its name on PATH")
	mosquitto := o.NeutralString("mosquitto", "mosquitto", "path of mosquitto, or its name on PATH")
	o.SetFirstWarmup(5 * time.Second) // Erlang compiles its code when it loads it
	o.Parse()
	clean, persistent := mqtt.Fleet{QoS: 1, Filter: mqtt.OwnFilter}, mqtt.Fleet{QoS: 1, Filter: mqtt.OwnFilter, Persistent: true}
	o.Main(&runner.Comparison{
		Name: "mqtt", Title: "Polylog, RabbitMQ and Mosquitto over MQTT", About: fmt.Sprintf(about, mqtt.PayloadBytes, mqtt.Connecting),
		Start: func(program, dir string) (*peer.Server, error) { return peer.StartPolylogMQTT(program, dir, 1024) },
		Peers: []runner.Peer{
			{Columns: []string{rabbitMQ}, Start: func(dir string) (*peer.Server, error) { return peer.StartRabbitMQTT(*rabbit, dir) }},
			{Columns: []string{"mosquitto"}, Start: func(dir string) (*peer.Server, error) { return peer.StartMosquitto(*mosquitto, dir) }},
			{Columns: []string{small}, Start: func(dir string) (*peer.Server, error) { return peer.StartPolylogMQTT(o.Program(), dir, 512) }},
		},
		Lines: []runner.Line{
			toStream(*devices), broadcast(*devices, 0), broadcast(*devices, 1),
			reconnect(*devices, "subscribers, clean sessions", clean, small),
			reconnect(*devices, "subscribers, persistent sessions", persistent, small),
			reconnect(*devices*10, "subscribers, clean sessions", clean),
			reconnect(*devices*10, "subscribers, persistent sessions", persistent, rabbitMQ),
			reconnect(*devices*10, "devices that only publish", mqtt.Fleet{}, runner.Ours, rabbitMQ),
			idle(*devices*10, clean),
		},
	})
}

func toStream(devices int) runner.Line {
	name := fmt.Sprintf("%d devices to one stream, QoS 1, each one at a time", devices)
	return connected(name, mqtt.Fleet{Devices: devices},
		func(ctx context.Context, f *mqtt.Fleet, t runner.Target, count, end func()) (load.Result, error) {
			sink := mqtt.Subscriber(t.Server.MQTT)
			if t.Server.AMQP != "" {
				sink = mqtt.Stream(t.Server.AMQP)
			}
			return f.Publish(ctx, load.Loop{Warmup: t.Warmup, Duration: t.Duration}, sink, count, end)
		})
}

func broadcast(devices int, qos byte) runner.Line {
	name := fmt.Sprintf("broadcast to %d subscribers, QoS %d, one at a time", devices, qos)
	fleet := mqtt.Fleet{Devices: devices, QoS: qos, Filter: mqtt.SameFilter}
	return connected(name, fleet, func(ctx context.Context, f *mqtt.Fleet, t runner.Target, count, end func()) (load.Result, error) {
		return f.Broadcast(ctx, load.Loop{Warmup: t.Warmup, Duration: t.Duration}, count, end)
	})
}

// connected returns a line whose devices stay connected through the warm-up and all rounds.
func connected(
	name string,
	fleet mqtt.Fleet,
	work func(context.Context, *mqtt.Fleet, runner.Target, func(), func()) (load.Result, error),
) runner.Line {
	return runner.Line{
		Name:    name,
		Without: []string{small},
		Setup: func(ctx context.Context, t runner.Target) (runner.Load, func() error, error) {
			f := fleet
			if err := connect(ctx, &f, t.Server); err != nil {
				return nil, nil, err
			}
			return func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
				return work(ctx, &f, t, count, end)
			}, func() error { return drop(ctx, &f, t.Server) }, nil
		},
	}
}

// reconnect connects the devices anew in each round, so that only one server's sockets are open at a time.
func reconnect(devices int, kind string, fleet mqtt.Fleet, without ...string) runner.Line {
	name := fmt.Sprintf("reconnect %d %s", devices, kind)
	fleet.Devices = devices
	round := func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
		f := new(fleet)
		if err := connect(ctx, f, t.Server); err != nil {
			return load.Result{}, err
		}
		r, err := f.Reconnect(ctx, count, end)
		if err == nil {
			r.PeakResident, err = t.Server.PeakResident()
		}
		return r, errors.Join(err, drop(ctx, f, t.Server))
	}
	return runner.Line{
		Name:     name,
		NoWarmup: true,
		Without:  without,
		Setup: func(_ context.Context, t runner.Target) (runner.Load, func() error, error) {
			return round, func() error { return nil }, t.Server.Reset()
		},
	}
}

// idleTime is long enough for a server to give back the memory that it needed while the devices connected.
const idleTime = 30 * time.Second

// idle measures the memory of connected subscribers. Like reconnect, it connects them anew in each round.
func idle(devices int, fleet mqtt.Fleet) runner.Line {
	fleet.Devices = devices
	round := func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
		if err := t.Server.Reset(); err != nil {
			return load.Result{}, err
		}
		f := new(fleet)
		f.Addr, f.Limit = t.Server.MQTT, *limit
		count()
		r, err := f.Connect(ctx)
		if err == nil {
			select {
			case <-time.After(idleTime):
			case <-ctx.Done():
			}
		}
		end()
		f.Drop()
		return r, errors.Join(err, t.Server.MemoryAlarm(), t.Server.Reset())
	}
	return runner.Line{
		Name:     fmt.Sprintf("connect %d subscribers, then idle for %v", devices, idleTime),
		NoWarmup: true,
		Without:  []string{small, rabbitMQ},
		Load:     round,
	}
}

func connect(ctx context.Context, f *mqtt.Fleet, s *peer.Server) error {
	f.Addr, f.Limit = s.MQTT, *limit
	err := settle(ctx, s)
	if err == nil {
		if _, err = f.Connect(ctx); err != nil {
			err = errors.Join(err, drop(ctx, f, s))
		}
	}
	return err
}

// drop ends a fleet's connections. It fails if they have raised the memory alarm.
func drop(ctx context.Context, f *mqtt.Fleet, s *peer.Server) error {
	f.Drop()
	return errors.Join(s.MemoryAlarm(), settle(ctx, s))
}

// settleTime is about as long as RabbitMQ takes to start.
const settleTime = 6 * time.Second

// settle keeps a server's remaining work, such as deleting queues, out of the next measurement. It resets a
// server that stays busy.
func settle(ctx context.Context, s *peer.Server) error {
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	err := s.AwaitIdle(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		return s.Reset()
	}
	return err
}
