package main

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
)

const ksqlJSPackage = "ksqldb-client@1.0.5"

//go:embed clients/ksql_clients.py
var ksqlPython string

//go:embed clients/ksql_jetblack.py
var ksqlJetblack string

// ksqljs is the tests in the package of ksqlDB's Node client.
func ksqljs() suite {
	return suite{
		name: "ksqljs", about: ksqlJSPackage + ", its own tests", needs: []tool{toolNode, toolNPM},
		run: func(e *env, _ []string) (results, error) {
			installed := filepath.Join(e.cache, "ksqljs")
			install := e.command(e.dir, "npm", "install", "--silent", "--ignore-scripts", "--prefix", installed, ksqlJSPackage, "mocha@10.8.2")
			if err := once(installed+".done", install.Run); err != nil {
				return nil, fmt.Errorf("install %s: %w", ksqlJSPackage, err)
			}
			modules := filepath.Join(installed, "node_modules")
			client := filepath.Join(modules, "ksqldb-client")
			// The tests import src, of which the package has the compiled form.
			err := errors.Join(os.Symlink(filepath.Join(client, "lib"), filepath.Join(e.dir, "src")),
				os.CopyFS(filepath.Join(e.dir, "tests"), os.DirFS(filepath.Join(client, "tests"))))
			if err != nil {
				return nil, err
			}
			return e.serving(func(s *server) (results, error) { return e.runMocha(filepath.Join(modules, ".bin", "mocha"), s) })
		},
	}
}

// runMocha runs the Node client's tests, except the two that connect to something other than the server.
func (e *env) runMocha(mocha string, s *server) (results, error) {
	host, port, err := net.SplitHostPort(s.sql)
	if err != nil {
		return nil, fmt.Errorf("read the server's address: %w", err)
	}
	report := filepath.Join(e.dir, "report.json")
	cmd := e.command(e.dir, mocha, "tests", "--exit", "--fgrep", "connecting to an invalid",
		"--invert", "--reporter", "json", "--reporter-option", "output="+report)
	cmd.Env = append(os.Environ(), "KSQLDB_HOST="+host, "KSQLDB_PORT="+port)
	if _, err := e.output(cmd); err != nil {
		return nil, err
	}
	var ran struct{ Passes, Failures []struct{ Title string } }
	text, err := os.ReadFile(report)
	if err == nil {
		_, _ = e.log.Write(text) // it has the reasons for failures
		err = json.Unmarshal(text, &ran)
	}
	if err != nil {
		return nil, fmt.Errorf("read the report: %w", err)
	}
	r := results{}
	for _, test := range ran.Passes {
		r[strings.ReplaceAll(test.Title, " ", "_")] = pass
	}
	for _, test := range ran.Failures {
		r[strings.ReplaceAll(test.Title, " ", "_")] = fail
	}
	return r, nil
}

// ksqlpy uses every call of two Python clients of ksqlDB, whose packages have no tests.
func ksqlpy() suite {
	// ksql-python-ng passes an argument that httpx 0.28 has removed.
	return pythonSuite("ksqlpy", toolPython, sqlURL, ksqlPython, "ksqldb==1.0.1", "ksql-python-ng==0.29.0.1", "httpx==0.27.2")
}

// jetblack does the same for a client that needs a later Python.
func jetblack() suite {
	return pythonSuite("jetblack", toolPython312, sqlURL, ksqlJetblack, "jetblack-ksql-dbapi[httpx]==0.1.0")
}

func sqlURL(s *server) string { return "http://" + s.sql }

// pythonSuite installs packages, and runs a script of round trips with a URL of the server.
func pythonSuite(name string, interpreter tool, url func(*server) string, script string, packages ...string) suite {
	return suite{
		name: name, about: "round trips of " + strings.Join(packages, " and "), needs: []tool{interpreter},
		run: func(e *env, skipped []string) (results, error) {
			venv := filepath.Join(e.cache, name)
			python := filepath.Join(venv, "bin", "python")
			err := once(venv+".done", func() error {
				if err := e.command(e.dir, interpreter.program, "-m", "venv", venv).Run(); err != nil {
					return err
				}
				return e.command(e.dir, python, append([]string{"-m", "pip", "install", "-q"}, packages...)...).Run()
			})
			if err != nil {
				return nil, fmt.Errorf("install the Python clients: %w", err)
			}
			return e.roundTripsAt(url, e.dir, python, "script.py", script, skipped)
		},
	}
}
