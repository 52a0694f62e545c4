package peer

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
)

// On Debian, the rabbitmq-server on PATH is a wrapper that switches to the system's user and folders.
const (
	debianWrapper  = "/usr/sbin/rabbitmq-server"
	debianRabbitMQ = "/usr/lib/rabbitmq/bin/rabbitmq-server"
)

// StartRabbitMQ starts rabbitmq-server, given as a path or as a name on PATH. It keeps RabbitMQ's
// defaults, except for folders and addresses.
func StartRabbitMQ(program, dir string) (*Server, error) {
	path, err := findRabbitMQ(program)
	if err != nil {
		return nil, err
	}
	epmd, err := startEPMD(path, dir)
	if err != nil {
		return nil, err
	}
	s, err := startRabbitNode(path, dir, "bench@localhost", epmd, "")
	if err != nil {
		return nil, errors.Join(err, epmd.Kill())
	}
	s.AfterStop(epmd.Kill)
	return s, nil
}

func findRabbitMQ(program string) (string, error) {
	path, err := find(program, "rabbitmq-server")
	if _, missing := os.Stat(debianRabbitMQ); missing == nil && (path == debianWrapper || err != nil && program == "rabbitmq-server") {
		return debianRabbitMQ, nil
	}
	return path, err
}

// startEPMD starts the name server for the Erlang nodes of one cluster. A node would otherwise start
// it as a daemon, which outlives the run.
func startEPMD(rabbitMQ, dir string) (*Server, error) {
	addr, err := freePort()
	if err != nil {
		return nil, err
	}
	return start("epmd", dir, addr, []string{
		"PATH=" + filepath.Dir(rabbitMQ) + ":" + os.Getenv("PATH"), // conda-forge installs Erlang in the same folder
		"ERL_EPMD_PORT=" + portOf(addr), "ERL_EPMD_ADDRESS=127.0.0.1",
	}, "env", "epmd") // env searches the PATH above
}

// startRabbitNode starts one node, which reads rabbitmq.conf in dir if that exists.
func startRabbitNode(path, dir, name string, epmd *Server, erlangFlags string) (*Server, error) {
	addr, errAddr := freePort()
	distribution, err := freePort()
	if err := errors.Join(errAddr, err); err != nil {
		return nil, err
	}
	s, err := start("rabbitmq", dir, addr, append([]string{
		"HOME=" + dir,
		// Erlang's distribution port and the syslog library's UDP socket would bind all addresses.
		"ERL_AFLAGS=-kernel inet_dist_use_interface {127,0,0,1} -syslog protocol {rfc3164,udp,[{ip,{127,0,0,1}}]}",
		"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=" + erlangFlags,
		"RABBITMQ_NODENAME=" + name,
		"RABBITMQ_NODE_IP_ADDRESS=127.0.0.1",
		"RABBITMQ_NODE_PORT=" + portOf(addr),
		"RABBITMQ_DIST_PORT=" + portOf(distribution),
		"RABBITMQ_MNESIA_BASE=" + filepath.Join(dir, "data"),
		"RABBITMQ_LOG_BASE=" + filepath.Join(dir, "log"),
		"RABBITMQ_CONFIG_FILE=" + filepath.Join(dir, "rabbitmq"),
		"RABBITMQ_ENABLED_PLUGINS_FILE=" + filepath.Join(dir, "plugins"),
	}, epmd.env...), path)
	if err != nil {
		return nil, err
	}
	s.AMQP = s.Addr
	s.Version = "unknown"
	if log, err := os.ReadFile(filepath.Join(dir, "rabbitmq.log")); err == nil {
		if m := rabbitVersion.FindSubmatch(log); m != nil {
			s.Version = string(m[1])
		}
	}
	return s, nil
}

var rabbitVersion = regexp.MustCompile(`RabbitMQ (\d+\.\d+\.\d+)`)
