package main

import (
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

var mqttPeer = flag.String("mqtt-peer", "", "NAME,TCP,WEBSOCKET,AMQP: run MQTT suites against these addresses of a running rabbitmq or mosquitto, "+
	"and compare with the lists in the folder NAME; AMQP may be empty")

var (
	//go:embed clients/mqttjs.js
	mqttjsScript string
	//go:embed clients/paho_mqtt.py
	pahoScript string
	//go:embed clients/mosquitto.sh
	mosquittoScript string
	//go:embed clients/HiveMq.java
	hiveMQApp string
)

// mqttjs checks the standard's rules through MQTT.js, in Node and in a browser.
func mqttjs() suite {
	return suite{
		name:  "mqttjs",
		about: "MQTT.js 5.17.0 over TCP and WebSocket, and in Chromium",
		needs: []tool{toolNode, toolNPM, {"chromium", "chromium"}},
		run: func(e *env, _ []string) (results, error) {
			dir := filepath.Join(e.cache, "mqttjs")
			install := e.command(e.dir, "npm", "install", "--silent", "--prefix", dir, "mqtt@5.17.0")
			if err := once(dir+".done", install.Run); err != nil {
				return nil, fmt.Errorf("install MQTT.js: %w", err)
			}
			return e.mqttScript(filepath.Join(dir, "roundtrip.js"), mqttjsScript, "node")
		},
	}
}

// paho runs round trips through Paho, and between it and pika.
func paho() suite {
	return suite{
		name: "paho", about: "round trips of Paho 2.2.0 for Python, MQTT 3.1, 3.1.1 and 5", needs: []tool{toolPython},
		run: func(e *env, _ []string) (results, error) {
			python, err := e.pythonWith("paho-mqtt==2.2.0", pikaPackage)
			if err != nil {
				return nil, err
			}
			return e.mqttScript(filepath.Join(e.dir, "roundtrip.py"), pahoScript, python)
		},
	}
}

// mosquittotools runs Mosquitto's command-line clients.
func mosquittotools() suite {
	return suite{
		name: "mosquittotools", about: "mosquitto_pub, mosquitto_sub and mosquitto_rr", needs: []tool{{"mosquitto_rr", "mosquitto-clients"}},
		run: func(e *env, _ []string) (results, error) {
			return e.mqttScript(filepath.Join(e.dir, "roundtrip.sh"), mosquittoScript, "bash")
		},
	}
}

// hivemq runs round trips through HiveMQ's client, which disconnects from a server that breaks the standard.
func hivemq() suite {
	return suite{
		name: "hivemq", about: "round trips of HiveMQ's MQTT client 1.4.2", needs: []tool{toolJava, toolJavac, toolMaven},
		run: func(e *env, _ []string) (results, error) {
			lib, err := e.jars("hivemq", "com.hivemq:hivemq-mqtt-client:1.4.2")
			if err != nil {
				return nil, err
			}
			return e.mqttScript(filepath.Join(e.dir, "HiveMq.java"), hiveMQApp, "java",
				"-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(lib, "*"))
		},
	}
}

// mqttScript saves a script as file, and runs it against a fresh server or the one of -mqtt-peer. The script's
// arguments are the addresses of MQTT, its WebSocket listener and AMQP, and a user whose password is its name.
func (e *env) mqttScript(file, script, program string, options ...string) (results, error) {
	if err := os.WriteFile(file, []byte(script), 0o644); err != nil {
		return nil, fmt.Errorf("write the script: %w", err)
	}
	run := func(args ...string) (results, error) {
		var out strings.Builder
		cmd := e.command(e.dir, program, slices.Concat(options, []string{file}, args)...)
		cmd.Stdout = io.MultiWriter(&out, e.log)
		if err := cmd.Run(); err != nil { // a failed test does not change the exit code
			return nil, fmt.Errorf("the script ended early (%w); its output is in %s", err, e.log.Name())
		}
		return parseLines(out.String()), nil
	}
	if *mqttPeer != "" {
		return run(append(strings.Split(*mqttPeer, ",")[1:], "guest")...)
	}
	return e.serving(func(s *server) (results, error) {
		err := errors.Join(e.user(s, "visitor", "visitor"),
			s.manage(http.MethodPut, "permissions/%2F/visitor", `{"configure": ".*", "write": ".*", "read": ".*"}`))
		if err != nil {
			return nil, err
		}
		return run(s.mqtt, s.mqttWebSocket, s.amqp, "visitor")
	}, "--mqtt-listen", "127.0.0.1:0", "--mqtt-websocket-listen", "127.0.0.1:0")
}

// mqttPeerList returns what a suite expects of the server of -mqtt-peer. Without a list, every test must pass.
func mqttPeerList(suite string) (list, error) {
	fields := strings.Split(*mqttPeer, ",")
	if len(fields) != 4 {
		return nil, fmt.Errorf("-mqtt-peer %q is not NAME,TCP,WEBSOCKET,AMQP", *mqttPeer)
	}
	l, err := readList(fields[0] + "/" + suite + ".txt")
	if errors.Is(err, fs.ErrNotExist) {
		return list{}, nil
	}
	return l, err
}
