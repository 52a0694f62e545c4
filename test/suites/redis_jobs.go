package main

import (
	_ "embed"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
)

//go:embed clients/celery_results.py
var celeryResultsScript string

// celeryredis runs a Celery application whose broker is AMQP, and whose results are Redis strings.
func celeryredis() suite {
	return suite{
		name: "celeryredis", about: "Celery 5.7.0 with results in Redis: tasks, chains, groups", needs: []tool{toolPython},
		run: func(e *env, skipped []string) (results, error) {
			python, err := e.pythonWith("celery==5.7.0", "redis==8.1.0")
			if err != nil {
				return nil, err
			}
			both := func(s *server) string { return s.amqp + "," + s.redis }
			return e.roundTripsAt(both, e.dir, python, "celery_results.py", celeryResultsScript, skipped)
		},
	}
}

// arq runs arq's tests of jobs and workers, with Polylog in place of their container.
func arq() suite {
	const client = "arq==0.28.0"
	return suite{
		name: "arq", about: "the job and worker tests of arq 0.28.0", needs: []tool{toolPython},
		run: func(e *env, skipped []string) (results, error) {
			python, source, err := e.pythonSource(client, client, "pytest==8.4.2", "pytest-timeout==2.4.0", "pytest-asyncio==0.23.6",
				"pytest-mock==3.15.1", "dirty-equals==0.11", "msgpack==1.1.2", "pytz==2025.2")
			if err != nil {
				return nil, err
			}
			return e.serving(func(s *server) (results, error) {
				if err := replaceContainer(filepath.Join(source, "tests", "conftest.py"), s.redis); err != nil {
					return nil, err
				}
				report := filepath.Join(e.dir, "report.xml")
				args := []string{
					"-m", "pytest", "tests/test_cron.py", "tests/test_jobs.py", "tests/test_main.py",
					"tests/test_worker.py", "-W", "ignore", "--timeout=120", "--junitxml", report,
				}
				for _, name := range skipped {
					args = append(args, "--deselect", deselect("tests", strings.TrimPrefix(name, "tests.")))
				}
				if _, err := e.output(e.command(source, python, args...)); err != nil {
					return nil, err
				}
				return readJUnit(report)
			}, flushable)
		},
	}
}

// replaceContainer makes arq's fixtures use the server at an address.
func replaceContainer(fixtures, address string) error {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return fmt.Errorf("read the server's address: %w", err)
	}
	return errors.Join(
		adapt(fixtures, "from testcontainers.redis import RedisContainer", "from contextlib import nullcontext as RedisContainer"),
		adapt(fixtures, "redis_container.get_container_host_ip()", "'"+host+"'"),
		adapt(fixtures, "redis_container.get_exposed_port(redis_container.port)", port),
	)
}
