package oracle

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"
)

// rabbitProgram is where Debian's package puts RabbitMQ.
const rabbitProgram = "/usr/lib/rabbitmq/bin/rabbitmq-server"

// rabbitPlugins are the management API, shovels, federation, and the types of exchanges
// that come with it.
const rabbitPlugins = "[rabbitmq_management,rabbitmq_shovel,rabbitmq_shovel_management,rabbitmq_federation,rabbitmq_federation_management,rabbitmq_consistent_hash_exchange,rabbitmq_random_exchange,rabbitmq_recent_history_exchange,rabbitmq_sharding]."

// rabbitStart bounds how long RabbitMQ may take to listen.
const rabbitStart = 90 * time.Second

// startRabbit starts RabbitMQ on free local ports with its data in dir. It returns the AMQP
// address, the management URL up to "/api/", and a function that stops it.
func startRabbit(dir string) (address, api string, stop func(), err error) {
	var ports rabbitPorts
	for i := range ports {
		if ports[i], err = freePort(); err != nil {
			return "", "", nil, err
		}
	}
	return runRabbit(dir, ports)
}

// rabbitPorts are those of AMQP, of Erlang, of its port mapper, and of the management
// API.
type rabbitPorts [4]string

// runRabbit is like startRabbit, with the given ports and the existing data in dir. stop kills
// the server.
func runRabbit(dir string, ports rabbitPorts) (address, api string, stop func(), err error) {
	if _, err := os.Stat(rabbitProgram); err != nil {
		return "", "", nil, fmt.Errorf("RabbitMQ is missing; on Debian: apt-get install rabbitmq-server")
	}
	if err := os.WriteFile(filepath.Join(dir, "plugins"), []byte(rabbitPlugins), 0o600); err != nil {
		return "", "", nil, fmt.Errorf("choose RabbitMQ's plugins: %w", err)
	}
	log, err := os.Create(filepath.Join(dir, "rabbitmq.out"))
	if err != nil {
		return "", "", nil, fmt.Errorf("make RabbitMQ's log: %w", err)
	}
	cmd := exec.Command(rabbitProgram)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(),
		"HOME="+dir,
		"RABBITMQ_NODENAME=oracle"+ports[0]+"@localhost",
		"RABBITMQ_NODE_IP_ADDRESS=127.0.0.1",
		"RABBITMQ_NODE_PORT="+ports[0],
		"RABBITMQ_DIST_PORT="+ports[1],
		"ERL_EPMD_PORT="+ports[2], "ERL_EPMD_ADDRESS=127.0.0.1", "ERL_EPMD_RELAXED_COMMAND_CHECK=true",
		"RABBITMQ_MNESIA_BASE="+filepath.Join(dir, "data"),
		"RABBITMQ_LOG_BASE="+filepath.Join(dir, "log"),
		"RABBITMQ_CONFIG_FILE="+filepath.Join(dir, "none"),
		`RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-rabbitmq_management tcp_config [{ip,"127.0.0.1"},{port,`+ports[3]+`}]`,
		"RABBITMQ_ENABLED_PLUGINS_FILE="+filepath.Join(dir, "plugins"),
	)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		return "", "", nil, fmt.Errorf("start RabbitMQ: %w", err)
	}
	stop = func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
		_ = exec.Command("epmd", "-port", ports[2], "-kill").Run() // the port mapper that it left behind
	}
	address = "127.0.0.1:" + ports[0]
	for began := time.Now(); time.Since(began) < rabbitStart; <-time.After(200 * time.Millisecond) {
		if c, err := handshake("a", address, "/", make(chan event, 16)); err == nil {
			c.close()
			return address, "http://127.0.0.1:" + ports[3] + "/api/", stop, nil
		}
	}
	stop()
	return "", "", nil, fmt.Errorf("RabbitMQ did not listen within %s; its output is in %s", rabbitStart, log.Name())
}

// freePort returns an unused local port below the ephemeral range, so that a restarted server
// finds it still free.
func freePort() (port string, err error) {
	for range 100 {
		port = strconv.Itoa(20_000 + rand.IntN(12_000))
		l, failed := net.Listen("tcp", "127.0.0.1:"+port)
		if failed == nil {
			_ = l.Close() // it took no connection
			return port, nil
		}
		err = failed
	}
	return "", fmt.Errorf("find a free port: %w", err)
}
