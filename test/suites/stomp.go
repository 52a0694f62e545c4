package main

import (
	"cmp"
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
)

var (
	//go:embed clients/stomp_browser.js
	stompBrowserScript string
	//go:embed frameworks/SpringStomp.java
	springSTOMPApp string
)

// stompjs runs a page of another origin in Chromium, and kills the server under it.
func stompjs() suite {
	return suite{
		name: "stompjs", about: "@stomp/stompjs 7.5.0 in Chromium", needs: []tool{toolNode, toolNPM, {"chromium", "chromium"}},
		run: func(e *env, _ []string) (results, error) {
			dir := filepath.Join(e.cache, "stompjs")
			if err := once(dir+".done", e.command(e.dir, "npm", "install", "--silent", "--prefix", dir, "@stomp/stompjs@7.5.0").Run); err != nil {
				return nil, fmt.Errorf("install stompjs: %w", err)
			}
			if err := os.WriteFile(filepath.Join(dir, "browser.js"), []byte(stompBrowserScript), 0o644); err != nil {
				return nil, fmt.Errorf("write the script: %w", err)
			}
			return e.stompApplication(dir, "--stomp-websocket-listen", "node", "browser.js", filepath.Join(e.dir, "profile"))
		},
	}
}

// springstomp runs a Spring application with the broker relay, and kills the server under it.
func springstomp() suite {
	const starter = "org.springframework.boot:spring-boot-starter-"
	return suite{
		name:  "springstomp",
		about: "two Spring Boot 3.5.16 applications with the STOMP broker relay",
		needs: []tool{toolJava, toolJavac, toolMaven},
		run: func(e *env, _ []string) (results, error) {
			lib, err := e.jars("springstomp", starter+"websocket:3.5.16", starter+"reactor-netty:3.5.16")
			if err != nil {
				return nil, err
			}
			if err := e.compile(lib, "SpringStomp", springSTOMPApp); err != nil {
				return nil, err
			}
			path := filepath.Join(lib, "*") + string(os.PathListSeparator) + e.dir
			return e.stompApplication(e.dir, "--stomp-listen", "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", path, "SpringStomp")
		},
	}
}

// stompApplication is application for one of STOMP's listeners. The program gets the address of the
// management API, and then the listener's.
func (e *env) stompApplication(dir, listenFlag, program string, args ...string) (results, error) {
	s, err := e.fresh(listenFlag, "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	r, s, err := e.converse(s, e.command(dir, program, append(args, s.http, s.stomp)...), listenFlag, s.stomp)
	if s == nil {
		return nil, err
	}
	return r, cmp.Or(err, s.stop())
}
