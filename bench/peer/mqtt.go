package peer

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// StartPolylogMQTT starts Polylog with an MQTT listener, and with the memory settings of a container
// of the given size.
func StartPolylogMQTT(bin, dir string, mebibytes int) (*Server, error) {
	addr, err := freePort()
	if err != nil {
		return nil, err
	}
	s, err := startPolylog(bin, dir, []string{fmt.Sprintf("GOMEMLIMIT=%dMiB", mebibytes*9/10)},
		"--mqtt-listen", addr, "--memory-refuse-above", fmt.Sprintf("%dMiB", mebibytes*6/10), "--memory-cache", "64MiB")
	if err == nil {
		s.MQTT = addr
	}
	return s, err
}

// MemoryAlarm returns an error if Polylog has raised its memory alarm since it was started or reset.
func (s *Server) MemoryAlarm() error {
	log, err := os.ReadFile(s.logPath())
	if strings.Contains(string(log), "memory use is above the limit") {
		return errors.New("the memory alarm was raised")
	}
	return err
}

// StartRabbitMQTT is StartRabbitMQ with the MQTT plugin.
func StartRabbitMQTT(program, dir string) (*Server, error) {
	addr, err := freePort()
	err = errors.Join(err, os.WriteFile(filepath.Join(dir, "plugins"), []byte("[rabbitmq_mqtt].\n"), 0o644),
		os.WriteFile(filepath.Join(dir, "rabbitmq.conf"),
			[]byte("mqtt.listeners.tcp.default = "+addr+"\nlog.connection.level = critical\n"), 0o644))
	if err != nil {
		return nil, fmt.Errorf("configure RabbitMQ: %w", err)
	}
	s, err := StartRabbitMQ(program, dir)
	if err == nil {
		s.MQTT = addr
	}
	return s, err
}

// mosquittoSettings is mosquitto.conf; its argument is the port. By default, Mosquitto drops acknowledged
// messages when a subscriber is 1,000 behind, and sends it only 20 at a time. Changing the user, as it would
// when root starts it, cancels the signal that ends it with the benchmark.
const mosquittoSettings = `listener %s 127.0.0.1
allow_anonymous true
connection_messages false
set_tcp_nodelay true
max_queued_messages 10000000
max_inflight_messages 2000
user root
`

// StartMosquitto starts mosquitto, given as a path or as a name on PATH, without persistence.
func StartMosquitto(program, dir string) (*Server, error) {
	program, err := find(program, "mosquitto")
	if err != nil {
		return nil, err
	}
	settings := filepath.Join(dir, "mosquitto.conf")
	addr, err := freePort()
	if err := errors.Join(err, os.WriteFile(settings, fmt.Appendf(nil, mosquittoSettings, portOf(addr)), 0o644)); err != nil {
		return nil, fmt.Errorf("configure Mosquitto: %w", err)
	}
	s, err := start("mosquitto", dir, addr, nil, program, "-c", settings)
	if err != nil {
		return nil, err
	}
	help, _ := exec.Command(program, "-h").Output() // it exits with status 3
	s.Version, _, _ = strings.Cut(strings.TrimPrefix(string(help), "mosquitto version "), "\n")
	s.MQTT = addr
	return s, nil
}
