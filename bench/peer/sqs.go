package peer

import (
	"net"
	"path/filepath"
)

// The versions of the SQS servers that runs are compared with.
const (
	elasticMQVersion = "1.6.14"
	motoVersion      = "5.2.7"
)

// StartElasticMQ installs ElasticMQ in cache and starts it with its defaults: messages
// are in memory only.
func StartElasticMQ(cache, dir string) (*Server, error) {
	lib, err := installJars(filepath.Join(cache, "elasticmq-"+elasticMQVersion), "org.elasticmq:elasticmq-server_2.13:"+elasticMQVersion)
	if err != nil {
		return nil, err
	}
	return startAWS("elasticmq", elasticMQVersion, dir, func(host, port string) []string {
		return []string{
			"java", "-cp", filepath.Join(lib, "*"), "-Drest-sqs.bind-hostname=" + host, "-Drest-sqs.bind-port=" + port,
			"-Dnode-address.host=" + host, "-Dnode-address.port=" + port, "-Drest-stats.enabled=false", "org.elasticmq.server.Main",
		}
	})
}

// StartMoto installs moto in cache and starts its server, which keeps everything in
// memory.
func StartMoto(cache, dir string) (*Server, error) {
	if err := need("python3-venv", "python3"); err != nil {
		return nil, err
	}
	env := filepath.Join(cache, "moto-"+motoVersion)
	err := install(env, []string{"python3", "-m", "venv", env},
		[]string{filepath.Join(env, "bin", "pip"), "install", "-q", "--no-compile", "moto==" + motoVersion, "flask", "flask-cors"})
	if err != nil {
		return nil, err
	}
	return startAWS("moto", motoVersion, dir, func(host, port string) []string {
		return []string{filepath.Join(env, "bin", "moto_server"), "-H", host, "-p", port}
	})
}

// startAWS starts an SQS or Kinesis server on a free port.
func startAWS(name, version, dir string, command func(host, port string) []string) (*Server, error) {
	addr, err := freePort()
	if err != nil {
		return nil, err
	}
	host, port, _ := net.SplitHostPort(addr) // freePort returns a valid address
	s, err := start(name, dir, addr, []string{"AWS_EC2_METADATA_DISABLED=true"}, command(host, port)...)
	if err != nil {
		return nil, err
	}
	s.AWS, s.Version = addr, version
	return s, nil
}
