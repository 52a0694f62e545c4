package peer

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// rabbitClusterSettings is rabbitmq.conf. Its arguments are the TLS address, the PEM file and User.
const rabbitClusterSettings = `listeners.ssl.default = %s
ssl_options.certfile = %[2]s
ssl_options.keyfile = %[2]s
ssl_options.verify = verify_none
ssl_options.versions.1 = tlsv1.3
ssl_options.ciphers.1 = TLS_AES_128_GCM_SHA256
default_user = %[3]s
default_pass = %[3]s
queue_leader_locator = balanced
cluster_formation.peer_discovery_backend = classic_config
`

// erlangTLS configures TLS between nodes, which authenticate each other by their cookie. Its argument
// is the PEM file.
const erlangTLS = `[{server, [{certfile, "%s"}, {versions, ['tlsv1.3']}, {ciphers, "TLS_AES_128_GCM_SHA256"}]},
 {client, [{verify, verify_none}, {versions, ['tlsv1.3']}]}].
`

// StartRabbitMQCluster starts three nodes like that of StartRabbitMQ, with TLS between them and for
// clients. Their only user is User.
func StartRabbitMQCluster(program, dir string, secured *TLS) (*Server, error) {
	path, err := findRabbitMQ(program)
	if err != nil {
		return nil, err
	}
	distribution := filepath.Join(dir, "distribution.conf")
	certificate, err := secured.save(dir)
	if err := errors.Join(err, os.WriteFile(distribution, fmt.Appendf(nil, erlangTLS, certificate), 0o644)); err != nil {
		return nil, fmt.Errorf("configure RabbitMQ: %w", err)
	}
	epmd, err := startEPMD(path, dir)
	if err != nil {
		return nil, err
	}
	name := func(id int) string { return fmt.Sprintf("bench%d@localhost", id) }
	cookie := rand.Text()
	s, err := startThree(dir, func(id int, dir string) (*Server, error) {
		addr, err := freePort()
		settings := fmt.Appendf(nil, rabbitClusterSettings, addr, certificate, User)
		for i := 1; i <= 3; i++ {
			settings = fmt.Appendf(settings, "cluster_formation.classic_config.nodes.%d = %s\n", i, name(i))
		}
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, "rabbitmq.conf"), settings, 0o644),
			os.WriteFile(filepath.Join(dir, ".erlang.cookie"), []byte(cookie), 0o400))
		if err != nil {
			return nil, fmt.Errorf("configure RabbitMQ: %w", err)
		}
		n, err := startRabbitNode(path, dir, name(id), epmd, "-proto_dist inet_tls -ssl_dist_optfile "+distribution)
		if err == nil {
			n.AMQPTLS = addr
		}
		return n, err
	})
	if err != nil {
		return nil, errors.Join(err, epmd.Kill())
	}
	s.AfterStop(epmd.Kill)
	return s, nil
}
