package peer

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
)

// The versions of the Kinesis servers that runs are compared with.
const (
	kinesisMockVersion = "0.6.2"
	kinesaliteVersion  = "3.3.3"
)

// loopbackOnly is a script that makes a Node.js server listen on 127.0.0.1. Both Kinesis peers
// listen on all addresses otherwise, and have no setting to change that.
const loopbackOnly = `const { Server } = require('net'), { listen } = Server.prototype;
Server.prototype.listen = function (where, ...rest) {
  return listen.call(this, Number(where.port ?? where), '127.0.0.1', rest.find((a) => typeof a === 'function'));
};
`

// installNode installs an npm package in cache. It returns the package's folder, and the
// Node.js option that loads loopbackOnly.
func installNode(cache, name, version string) (folder, preload string, err error) {
	if err := need("nodejs npm", "node", "npm"); err != nil {
		return "", "", err
	}
	dir := filepath.Join(cache, name+"-"+version)
	if err := install(dir, []string{"npm", "install", "--silent", "--ignore-scripts", "--prefix", dir, name + "@" + version}); err != nil {
		return "", "", err
	}
	script := filepath.Join(dir, "loopback.js")
	if err := os.WriteFile(script, []byte(loopbackOnly), 0o644); err != nil {
		return "", "", fmt.Errorf("install %s: %w", name, err)
	}
	return filepath.Join(dir, "node_modules", name), "--require=" + script, nil
}

// StartKinesisMock installs kinesis-mock in cache and starts it. Records are in memory only.
func StartKinesisMock(cache, dir string) (*Server, error) {
	folder, preload, err := installNode(cache, "kinesis-local", kinesisMockVersion)
	if err != nil {
		return nil, err
	}
	secure, err := freePort()
	if err != nil {
		return nil, err
	}
	_, securePort, _ := net.SplitHostPort(secure) // freePort returns a valid address
	return startAWS("kinesis-mock", kinesisMockVersion, dir, func(_, port string) []string {
		return []string{
			"env", "KINESIS_MOCK_PLAIN_PORT=" + port, "KINESIS_MOCK_TLS_PORT=" + securePort, "LOG_LEVEL=ERROR",
			"KINESIS_MOCK_CERT_PATH=" + filepath.Join(folder, "server.json"), "CREATE_STREAM_DURATION=1ms", "DELETE_STREAM_DURATION=1ms",
			"REGISTER_STREAM_CONSUMER_DURATION=1ms", "node", preload, filepath.Join(folder, "main.js"),
		}
	})
}

// StartKinesalite installs kinesalite in cache and starts it. Records are in memory only.
func StartKinesalite(cache, dir string) (*Server, error) {
	folder, preload, err := installNode(cache, "kinesalite", kinesaliteVersion)
	if err != nil {
		return nil, err
	}
	return startAWS("kinesalite", kinesaliteVersion, dir, func(_, port string) []string {
		return []string{
			"node", preload, filepath.Join(folder, "cli.js"), "--port", port,
			"--shardLimit", "100", "--createStreamMs", "1", "--deleteStreamMs", "1",
		}
	})
}
