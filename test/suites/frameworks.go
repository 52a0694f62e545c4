package main

import (
	"bufio"
	_ "embed"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// The versions of the frameworks.
const springVersion = "3.5.6"

var nestPackages = []string{
	"@nestjs/common@12.5.1", "@nestjs/core@12.5.1", "@nestjs/microservices@12.1.1", "amqp-connection-manager@5.0.0", "amqplib@2.3.1",
	"reflect-metadata@0.2.2", "rxjs@7.8.2", "typescript@7.0.2",
}

//go:embed frameworks/nest.ts
var nestApp string

//go:embed frameworks/Spring.java
var springApp string

const nestPackage = `{"private": true, "type": "module"}`

const nestConfig = `{"compilerOptions": {
  "target": "es2022", "module": "nodenext", "experimentalDecorators": true, "emitDecoratorMetadata": true, "noCheck": true, "types": []
}}`

// nestjs runs a NestJS application and kills the server under it.
func nestjs() suite {
	return suite{
		name: "nestjs", about: "a NestJS application: calls, events, acks, dead letters, a killed server", needs: []tool{toolNode, toolNPM},
		run: func(e *env, _ []string) (results, error) {
			dir := filepath.Join(e.cache, "nestjs")
			err := once(filepath.Join(e.cache, "nestjs.done"), func() error {
				if err := os.MkdirAll(dir, 0o755); err != nil {
					return fmt.Errorf("install NestJS: %w", err)
				}
				if err := os.WriteFile(filepath.Join(dir, "package.json"), []byte(nestPackage), 0o644); err != nil {
					return fmt.Errorf("install NestJS: %w", err)
				}
				args := append([]string{"install", "--silent", "--prefix", dir}, nestPackages...)
				if err := e.command(dir, "npm", args...).Run(); err != nil {
					return fmt.Errorf("install NestJS: %w", err)
				}
				return nil
			})
			if err != nil {
				return nil, err
			}
			for name, text := range map[string]string{"nest.ts": nestApp, "tsconfig.json": nestConfig} {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
					return nil, fmt.Errorf("write %s: %w", name, err)
				}
			}
			if err := e.command(dir, "node", filepath.Join("node_modules", "typescript", "bin", "tsc"), "-p", dir).Run(); err != nil {
				return nil, fmt.Errorf("compile the NestJS application: %w", err)
			}
			return e.application(dir, "--amqp-listen", amqpOf, "node", "nest.js")
		},
	}
}

// spring runs a Spring Boot application and kills the server under it.
func spring() suite {
	return suite{
		name:  "spring",
		about: "a Spring Boot " + springVersion + " application: calls, confirms, retries, dead letters, a killed server",
		needs: []tool{toolJava, toolJavac, toolMaven},
		run: func(e *env, _ []string) (results, error) {
			name := "spring-" + springVersion
			dir := filepath.Join(e.cache, name)
			lib := filepath.Join(dir, "lib")
			err := once(filepath.Join(e.cache, name+".done"), func() error {
				return e.fetchJars(dir, fmt.Sprintf(springPOM, springVersion))
			})
			if err != nil {
				return nil, err
			}
			if err := e.compile(lib, "Spring", springApp); err != nil {
				return nil, err
			}
			path := filepath.Join(lib, "*") + string(os.PathListSeparator) + e.dir
			return e.application(e.dir, "--amqp-listen", amqpOf, "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", path, "Spring")
		},
	}
}

// springPOM asks for Spring Boot's starter, with all versions as Spring Boot has
// them.
const springPOM = `<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>suites</groupId><artifactId>spring</artifactId><version>1</version>
  <dependencyManagement><dependencies><dependency>
    <groupId>org.springframework.boot</groupId><artifactId>spring-boot-dependencies</artifactId><version>%s</version>
    <type>pom</type><scope>import</scope>
  </dependency></dependencies></dependencyManagement>
  <dependencies>
    <dependency><groupId>org.springframework.boot</groupId><artifactId>spring-boot-starter-amqp</artifactId></dependency>
  </dependencies>
</project>
`

// application runs a program in dir against a fresh server, whose address is the last argument,
// and parses the test outcomes. When the program prints "kill", the server is killed and
// restarted, and the program receives an empty line. listenFlag is the flag that keeps the address.
func (e *env) application(dir, listenFlag string, address func(*server) string, program string, args ...string) (results, error) {
	s, err := e.fresh()
	if err != nil {
		return nil, err
	}
	r, s, err := e.converse(s, e.command(dir, program, append(args, address(s))...), listenFlag, address(s))
	if s == nil {
		return nil, err
	}
	if stopped := s.stop(); err == nil {
		err = stopped
	}
	return r, err
}

// converse runs the program, killing and restarting the server when the program asks for it. It
// returns the test outcomes and the server that is running at the end, or nil if none is.
func (e *env) converse(s *server, cmd *exec.Cmd, restartFlags ...string) (results, *server, error) {
	cmd.Stdout = nil
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, s, fmt.Errorf("run %s: %w", cmd.Path, err)
	}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, s, fmt.Errorf("run %s: %w", cmd.Path, err)
	}
	defer func() {
		_ = cmd.Process.Kill() // it has ended, unless something is wrong
		_ = cmd.Wait()         // the printed outcomes decide, not the exit code
	}()
	var said strings.Builder
	lines := bufio.NewScanner(io.TeeReader(out, e.log))
	for lines.Scan() {
		said.WriteString(lines.Text() + "\n")
		if lines.Text() != "kill" {
			continue
		}
		if s, err = e.restart(s, restartFlags...); err != nil {
			return nil, nil, err
		}
		if _, err := io.WriteString(in, "\n"); err != nil {
			return nil, s, fmt.Errorf("tell the program that the server is back: %w", err)
		}
	}
	r := parseLines(said.String())
	if len(r) == 0 {
		return nil, s, fmt.Errorf("the program said nothing of its tests; its output is in %s", e.log.Name())
	}
	return r, s, nil
}
