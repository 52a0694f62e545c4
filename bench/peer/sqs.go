package peer

import (
	"net"
	"path/filepath"
)

// elasticMQVersion is the version of the SQS server that runs are compared with.
const elasticMQVersion = "1.6.14"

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
