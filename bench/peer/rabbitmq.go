package peer

import (
	"fmt"
	"net"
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
	path, err := find(program, "rabbitmq-server")
	if _, missing := os.Stat(debianRabbitMQ); missing == nil && (path == debianWrapper || err != nil && program == "rabbitmq-server") {
		path, err = debianRabbitMQ, nil
	}
	if err != nil {
		return nil, err
	}
	var addrs, ports [3]string
	for i := range addrs {
		if addrs[i], err = freePort(); err != nil {
			return nil, err
		}
		if _, ports[i], err = net.SplitHostPort(addrs[i]); err != nil {
			return nil, fmt.Errorf("find a free port: %w", err)
		}
	}
	env := []string{
		"HOME=" + dir,
		"PATH=" + filepath.Dir(path) + ":" + os.Getenv("PATH"), // conda-forge installs Erlang in the same folder
		// Erlang's distribution port and the syslog library's UDP socket would bind all addresses.
		"ERL_AFLAGS=-kernel inet_dist_use_interface {127,0,0,1} -syslog protocol {rfc3164,udp,[{ip,{127,0,0,1}}]}",
		"RABBITMQ_NODENAME=bench" + ports[0] + "@localhost",
		"RABBITMQ_NODE_IP_ADDRESS=127.0.0.1",
		"RABBITMQ_NODE_PORT=" + ports[0],
		"RABBITMQ_DIST_PORT=" + ports[1],
		"ERL_EPMD_PORT=" + ports[2], "ERL_EPMD_ADDRESS=127.0.0.1",
		"RABBITMQ_MNESIA_BASE=" + filepath.Join(dir, "data"),
		"RABBITMQ_LOG_BASE=" + filepath.Join(dir, "log"),
		"RABBITMQ_CONFIG_FILE=" + filepath.Join(dir, "none"),
		"RABBITMQ_ENABLED_PLUGINS_FILE=" + filepath.Join(dir, "plugins"),
	}
	s, err := start("rabbitmq", dir, addrs[0], env, path)
	s.after = []string{"env", "epmd", "-kill"} // env searches the PATH above; ERL_EPMD_PORT selects this server's epmd
	if err != nil {
		s.stopHelpers()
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
