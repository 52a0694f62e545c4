package main

import (
	_ "embed"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

var (
	//go:embed clients/qpid_proton.py
	protonScript string
	//go:embed clients/rhea.js
	rheaScript string
	//go:embed clients/QpidJms.java
	qpidJMSApp string
	//go:embed frameworks/SpringAmqp10.java
	springAMQP10App string
)

// amqp10go runs the tests of RabbitMQ's Go client for AMQP 1.0, with the certificates and the
// definitions that its module contains.
func amqp10go() suite {
	return suite{
		name: "amqp10go", about: "rabbitmq/rabbitmq-amqp-go-client v0.4.0, AMQP 1.0", needs: []tool{toolGo},
		run: func(e *env, _ []string) (results, error) {
			dir, err := e.goModule("github.com/rabbitmq/rabbitmq-amqp-go-client@v0.4.0")
			if err != nil {
				return nil, err
			}
			definitions, err := os.ReadFile(filepath.Join(dir, ".ci", "ubuntu", "definitions.json"))
			if err != nil {
				return nil, fmt.Errorf("read the suite's definitions: %w", err)
			}
			broken, err := listenAndHangUp()
			if err != nil {
				return nil, err
			}
			defer func() { _ = broken.Close() }() // nothing is buffered
			certs := filepath.Join(dir, ".ci", "certs")
			return e.serving(func(s *server) (results, error) {
				if err := redirectAMQP10(dir, s, broken.Addr().String()); err != nil {
					return nil, err
				}
				if err := s.manage(http.MethodPost, "definitions", string(definitions)); err != nil {
					return nil, err
				}
				return e.ginkgo(filepath.Join(dir, "pkg", "rabbitmqamqp"))
			}, "--amqp-tls-listen", "127.0.0.1:0", "--amqp-tls-login-from", "distinguished_name",
				"--amqp-tls-cert", filepath.Join(certs, "server_localhost_certificate.pem"),
				"--amqp-tls-key", filepath.Join(certs, "server_localhost_key.pem"),
				"--amqp-tls-client-ca", filepath.Join(certs, "ca_certificate.pem"))
		},
	}
}

// listenAndHangUp returns a listener that closes every connection at once.
func listenAndHangUp() (net.Listener, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("listen in place of unreachable hosts: %w", err)
	}
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			_ = c.Close() // nothing was written
		}
	}()
	return l, nil
}

// quotedAMQPURI matches the start of a string literal: the scheme with any login, then the host
// with any port.
var quotedAMQPURI = regexp.MustCompile(`("amqps?://(?:[^"@/]*@)?)([^"/]*)`)

// redirectAMQP10 replaces the addresses in the Go client's tests. RabbitMQ's default addresses
// become the server's. All others are meant to be unreachable, and become broken.
func redirectAMQP10(dir string, s *server, broken string) error {
	files, err := filepath.Glob(filepath.Join(dir, "pkg", "*", "*.go"))
	if err != nil {
		return fmt.Errorf("find the tests: %w", err)
	}
	redirect := func(uri string) string {
		parts := quotedAMQPURI.FindStringSubmatch(uri)
		switch parts[2] {
		case "", "localhost", "localhost:5672":
			return parts[1] + s.amqp
		case "localhost:5671":
			return parts[1] + s.amqpTLS
		}
		return parts[1] + broken
	}
	_, apiPort, _ := strings.Cut(s.http, ":")
	for _, file := range files {
		if strings.HasPrefix(filepath.Base(file), "uri") {
			continue // parses URIs, and dials none
		}
		source, err := os.ReadFile(file)
		if err != nil {
			return fmt.Errorf("change the addresses: %w", err)
		}
		text := quotedAMQPURI.ReplaceAllStringFunc(string(source), redirect)
		if err := os.WriteFile(file, []byte(usualAPI.ReplaceAllString(text, apiPort)), 0o644); err != nil {
			return fmt.Errorf("change the addresses: %w", err)
		}
	}
	return nil
}

// proton runs round trips through Qpid Proton, and between it and pika.
func proton() suite {
	return suite{
		name: "proton", about: "round trips of Qpid Proton 0.40.0 for Python, AMQP 1.0", needs: []tool{toolPython, toolGCC},
		run: func(e *env, skipped []string) (results, error) {
			python, err := e.pythonWith("python-qpid-proton==0.40.0", pikaPackage)
			if err != nil {
				return nil, err
			}
			return e.roundTripsAt(amqpOf, e.dir, python, "roundtrip.py", protonScript, skipped)
		},
	}
}

// rhea runs round trips through rhea.
func rhea() suite {
	return suite{
		name: "rhea", about: "round trips of rhea 3.0.5, AMQP 1.0", needs: []tool{toolNode, toolNPM},
		run: func(e *env, skipped []string) (results, error) {
			dir := filepath.Join(e.cache, "rhea")
			install := e.command(e.dir, "npm", "install", "--silent", "--prefix", dir, "rhea@3.0.5", amqplibPackage)
			if err := once(dir+".done", install.Run); err != nil {
				return nil, fmt.Errorf("install rhea: %w", err)
			}
			return e.roundTripsAt(amqpOf, dir, "node", "roundtrip.js", rheaScript, skipped)
		},
	}
}

// qpidjms runs a JMS application and kills the server under it.
func qpidjms() suite {
	return javaAMQP10("qpidjms", "Qpid JMS 2.9.0 with queues, AMQP 1.0", "QpidJms", qpidJMSApp,
		"org.apache.qpid:qpid-jms-client:2.9.0", "com.rabbitmq:amqp-client:5.25.0")
}

// springamqp10 runs a Spring application and kills the server under it.
func springamqp10() suite {
	return javaAMQP10("springamqp10", "an application of spring-rabbitmq-client 4.2.0, AMQP 1.0", "SpringAmqp10", springAMQP10App,
		"org.springframework.amqp:spring-rabbitmq-client:4.2.0")
}

// javaAMQP10 returns a suite that compiles one class against the artifacts, and runs it as an
// application.
func javaAMQP10(name, about, class, source string, artifacts ...string) suite {
	return suite{
		name: name, about: about, needs: []tool{toolJava, toolJavac, toolMaven},
		run: func(e *env, _ []string) (results, error) {
			lib, err := e.jars(name, artifacts...)
			if err != nil {
				return nil, err
			}
			if err := e.compile(lib, class, source); err != nil {
				return nil, err
			}
			path := filepath.Join(lib, "*") + string(os.PathListSeparator) + e.dir
			return e.application(e.dir, "--amqp-listen", amqpOf, "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", path, class)
		},
	}
}
