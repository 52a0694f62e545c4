package main

import (
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

var (
	//go:embed clients/goredis.go.txt
	goRedisFrame string
	//go:embed clients/miniredis.go.txt
	miniredisServer string
	//go:embed clients/tasks.py
	taskiqScript string
	//go:embed clients/JedisStreams.java
	jedisProgram string
)

// flushable lets a suite delete every key between its tests.
const flushable = "--redis-flush"

func redisOf(s *server) string { return s.redis }

// adapt replaces a text in a file of a suite's copy.
func adapt(path, old, replacement string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("adapt the suite: %w", err)
	}
	if !bytes.Contains(text, []byte(old)) {
		return fmt.Errorf("adapt the suite: %s has no %q", path, old)
	}
	return os.WriteFile(path, bytes.ReplaceAll(text, []byte(old), []byte(replacement)), 0o644)
}

// goredis runs the stream specs of go-redis in our own test fixture, since the original needs
// sentinels and clusters on fixed ports.
func goredis() suite {
	return suite{
		name: "goredis", about: "the stream specs of go-redis 9.24.1, in RESP2 and RESP3", needs: []tool{toolGo},
		run: func(e *env, _ []string) (results, error) {
			dir, err := e.goModule("github.com/redis/go-redis/v9@v9.24.1")
			if err != nil {
				return nil, err
			}
			all, err := os.ReadFile(filepath.Join(dir, "commands_test.go"))
			if err != nil {
				return nil, fmt.Errorf("read the specs: %w", err)
			}
			specs := regexp.MustCompile(`(?ms)^\tDescribe\("streams".*?^\t}\)`).Find(all)
			const file = "framed_test.go"
			if err := os.WriteFile(filepath.Join(dir, file), bytes.Replace([]byte(goRedisFrame), []byte("SPECS"), specs, 1), 0o644); err != nil {
				return nil, fmt.Errorf("write the specs: %w", err)
			}
			return e.serving(func(s *server) (results, error) {
				out, err := e.output(e.command(dir, "go", "test", "-v", "-count=1", file, "-args", "-address", s.redis))
				if r := parseLines(out[:max(strings.LastIndex(out, "\nRan "), 0)]); err != nil || len(r) > 0 {
					return r, err
				}
				return nil, fmt.Errorf("the specs did not run; their output is in %s", e.log.Name())
			}, flushable)
		},
	}
}

// miniredis runs the tests with which miniredis compares its replies with those of Redis, byte
// for byte, with Polylog in place of Redis.
func miniredis() suite {
	return suite{
		name: "miniredis", about: "the stream checks of miniredis 2.40.0", needs: []tool{toolGo},
		run: func(e *env, skipped []string) (results, error) {
			dir, err := e.goModule("github.com/alicebob/miniredis/v2@v2.40.0")
			if err != nil {
				return nil, err
			}
			dir = filepath.Join(dir, "integration")
			if err := errors.Join(
				adapt(filepath.Join(dir, "test.go"), ":= Redis()", ":= emptyPolylog()"),
				os.WriteFile(filepath.Join(dir, "polylog.go"), []byte(miniredisServer), 0o644),
			); err != nil {
				return nil, err
			}
			return e.serving(func(s *server) (results, error) {
				return e.goTest(dir, []string{"INT=1", "POLYLOG=" + s.redis}, skipped, "-run", "^TestStream")
			}, flushable)
		},
	}
}

// watermillredis is the tests of Watermill's publisher and subscriber for streams.
func watermillredis() suite {
	return suite{
		name: "watermillredis", about: "watermill-redisstream 1.4.5", needs: []tool{toolGo},
		run: func(e *env, skipped []string) (results, error) {
			dir, err := e.goModule("github.com/ThreeDotsLabs/watermill-redisstream@v1.4.5")
			if err != nil {
				return nil, err
			}
			dir = filepath.Join(dir, "pkg", "redisstream")
			return e.serving(func(s *server) (results, error) {
				if err := adapt(filepath.Join(dir, "pubsub_test.go"), "127.0.0.1:6379", s.redis); err != nil {
					return nil, err
				}
				return e.goTest(dir, nil, skipped, "-short")
			})
		},
	}
}

// redispy is the tests of redis-py for streams and for its lock.
func redispy() suite {
	const client = "redis==8.1.0"
	return suite{
		name: "redispy", about: "the stream and lock tests of redis-py 8.1.0, in RESP2 and RESP3", needs: []tool{toolPython},
		run: func(e *env, _ []string) (results, error) {
			python, source, err := e.pythonSource(client, client, "pytest-asyncio")
			if err != nil {
				return nil, err
			}
			return e.serving(func(s *server) (results, error) {
				all := results{}
				for _, version := range []string{"2", "3"} {
					report, url := filepath.Join(e.dir, version+".xml"), "redis://"+s.redis+"/0"
					if _, err := e.output(e.command(source, python,
						"-m", "pytest", "tests/test_commands.py", "tests/test_lock.py", "-k", "test_x or test_lock.py",
						"--redis-url", url, "--redis-mod-url", url, "--protocol", version, "--junitxml", report)); err != nil {
						return nil, err
					}
					r, err := readJUnit(report)
					if err != nil {
						return nil, err
					}
					for name, o := range r {
						all["RESP"+version+name[strings.LastIndex(name, ".test_"):]] = o
					}
				}
				return all, nil
			}, flushable)
		},
	}
}

// taskiqredis runs round trips through taskiq's stream broker.
func taskiqredis() suite {
	const client = "taskiq-redis==1.2.4"
	return suite{
		name: "taskiqredis", about: "round trips of taskiq-redis 1.2.4", needs: []tool{toolPython},
		run: func(e *env, skipped []string) (results, error) {
			python, err := e.pythonWith(client)
			if err != nil {
				return nil, err
			}
			return e.roundTripsAt(redisOf, e.dir, python, "tasks.py", taskiqScript, skipped)
		},
	}
}

// pythonWith returns the interpreter of the suite's virtual environment, which has the packages.
func (e *env) pythonWith(packages ...string) (string, error) {
	venv := filepath.Join(e.cache, e.suite)
	python := filepath.Join(venv, "bin", "python")
	if err := once(venv+".done", func() error {
		install := append([]string{"-m", "pip", "install", "-q"}, packages...)
		return errors.Join(e.command(e.dir, "python3", "-m", "venv", venv).Run(), e.command(e.dir, python, install...).Run())
	}); err != nil {
		return "", fmt.Errorf("install %s: %w", strings.Join(packages, " and "), err)
	}
	return python, nil
}

// jedis runs round trips through the Jedis client.
func jedis() suite {
	return suite{
		name: "jedis", about: "round trips of Jedis 8.0.2, in RESP2 and RESP3", needs: []tool{toolJavac, toolMaven},
		run: func(e *env, _ []string) (results, error) {
			jars, err := e.jars("jedis", "redis.clients:jedis:8.0.2")
			if err != nil {
				return nil, err
			}
			if err := os.WriteFile(filepath.Join(e.dir, "JedisStreams.java"), []byte(jedisProgram), 0o644); err != nil {
				return nil, fmt.Errorf("write the program: %w", err)
			}
			return e.serving(func(s *server) (results, error) {
				out, err := e.output(e.command(e.dir, "java", "-cp", filepath.Join(jars, "*"), "JedisStreams.java", s.redis))
				if r := parseLines(out); err != nil || len(r) > 0 {
					return r, err
				}
				return nil, fmt.Errorf("the program did not run; its output is in %s", e.log.Name())
			})
		},
	}
}
