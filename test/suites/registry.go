package main

import (
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// The versions of Confluent's schema registry clients.
const (
	registryGoModule      = "github.com/confluentinc/confluent-kafka-go/v2@v2.14.1"
	registryJSPackage     = "@confluentinc/schemaregistry@1.10.1"
	registryPythonPackage = "confluent-kafka[avro,json,protobuf,schemaregistry]==2.16.2"
)

//go:embed registry
var registryFiles embed.FS

// serializers lets Confluent's serializers in three languages read what each other wrote.
// Polylog then validates and decodes the same values.
func serializers() suite {
	return suite{
		name: "serializers", about: "Confluent's Python, Go and JavaScript serializers read each other's Avro, Protobuf and JSON",
		needs: []tool{toolGo, toolGCC, toolPython, toolNode, toolNPM},
		run: func(e *env, _ []string) (results, error) {
			programs, err := e.installSerializers()
			if err != nil {
				return nil, err
			}
			return e.withRegistry(func(r *registry) (results, error) {
				all := results{}
				for _, step := range []string{"write", "read"} {
					for _, program := range programs {
						cmd := e.command(e.dir, program[0], append(program[1:], step, r.url)...)
						cmd.Env = append(os.Environ(), "NODE_PATH="+filepath.Join(e.cache, "registryjs", "node_modules"))
						out, err := e.output(cmd)
						if err != nil || !cmd.ProcessState.Success() {
							return nil, errors.Join(err, fmt.Errorf("%v failed; its output is in %s", program, e.log.Name()))
						}
						maps.Copy(all, parseLines(out))
					}
				}
				for _, format := range []string{"avro", "json", "protobuf"} {
					for _, writer := range []string{"go", "python", "js"} {
						all[format+"/polylog-reads-"+writer] = e.validateAndDecode(r.server, format+"-"+writer)
					}
				}
				return all, nil
			})
		},
	}
}

// installSerializers returns the command lines of the three programs. Go's comes first, because
// it compiles the .proto files for the others.
func (e *env) installSerializers() ([][]string, error) {
	venv := filepath.Join(e.cache, "registrypy")
	err := once(venv+".done", func() error {
		return errors.Join(e.command(e.dir, "python3", "-m", "venv", venv).Run(),
			e.command(e.dir, filepath.Join(venv, "bin", "pip"), "install", "-q", registryPythonPackage).Run())
	})
	if err != nil {
		return nil, fmt.Errorf("install %s: %w", registryPythonPackage, err)
	}
	if _, err := e.installRegistryJS(); err != nil {
		return nil, err
	}
	module, err := e.goModule(registryGoModule)
	if err := errors.Join(err, copyRegistryFiles(e.dir)); err != nil {
		return nil, err
	}
	program, source := filepath.Join(e.dir, "interop"), filepath.Join(module, "interop.go")
	if err := os.Rename(program+".go.txt", source); err != nil {
		return nil, err
	}
	if err := e.goWithC(module, "build", "-o", program, source); err != nil {
		return nil, fmt.Errorf("compile the Go serializers: %w", err)
	}
	return [][]string{{program}, {filepath.Join(venv, "bin", "python"), "interop.py"}, {"node", "interop.js"}}, nil
}

// goWithC runs the go command with cgo, because the Go client asks librdkafka for its version.
func (e *env) goWithC(dir string, args ...string) error {
	cmd := e.command(dir, "go", args...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=1")
	return cmd.Run()
}

func copyRegistryFiles(dir string) error {
	files, err := fs.Sub(registryFiles, "registry")
	if err != nil {
		return err
	}
	return os.CopyFS(dir, files)
}

// validateAndDecode writes a serializer's value to a topic that validates payloads, and reads it
// back as JSON.
func (e *env) validateAndDecode(s *server, topic string) outcome {
	err := errors.Join(
		e.cli(s, "", "topic", "create", topic, "-c", "confluent.value.schema.validation=true", "-c", "polylog.schema.validation=payload"),
		e.cli(s, "", "produce", topic, "--whole", topic+".bin"))
	if err != nil {
		return fail
	}
	out, err := e.output(e.command(e.dir, e.binary, "consume", topic, "--exit", "--decode", "--brokers", s.kafka, "--http", s.http))
	if err != nil || !strings.HasPrefix(out, "{") || !strings.Contains(out, `"buyer":"Zoë"`) || !strings.Contains(out, `"items":["tea","茶"]`) {
		return fail
	}
	return pass
}

// registry is a server that can be replaced by an empty one without changing the address of its
// schema registry.
type registry struct {
	env    *env
	server *server // nil after a failed start
	url    string
	flags  []string
}

// withRegistry runs f against a fresh server, and then stops the server.
func (e *env) withRegistry(f func(*registry) (results, error)) (results, error) {
	port, err := freePorts(2)
	if err != nil {
		return nil, err
	}
	r := &registry{env: e, url: "http://" + local(port), flags: []string{"--registry-listen", local(port), "--kafka-listen", local(port + 1)}}
	if err := r.empty(); err != nil {
		return nil, err
	}
	got, err := f(r)
	return got, errors.Join(err, r.stop())
}

// empty replaces the server with one that has no data. Deleting the subjects would not do: some
// tests expect their schema to get id 1.
func (r *registry) empty() (err error) {
	nodes := *r.env
	nodes.dir = filepath.Join(r.env.dir, "nodes")
	if err := errors.Join(r.stop(), os.RemoveAll(nodes.dir)); err != nil {
		return err
	}
	r.server, err = nodes.fresh(r.flags...)
	return err
}

func (r *registry) stop() error {
	s := r.server
	r.server = nil
	if s == nil {
		return nil
	}
	return s.stop()
}

// rewrite applies pairs of a regular expression and its replacement to the files that match glob.
// Every expression must match somewhere, so that no address of a suite stays unchanged by mistake.
func rewrite(glob string, pairs ...string) error {
	files, err := filepath.Glob(glob)
	if err != nil {
		return err
	}
	for i := 0; i < len(pairs); i += 2 {
		old, found := regexp.MustCompile(pairs[i]), false
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				return err
			}
			found = found || old.Match(text)
			if err := os.WriteFile(file, old.ReplaceAllLiteral(text, []byte(pairs[i+1])), 0o644); err != nil {
				return err
			}
		}
		if !found {
			return fmt.Errorf("%s does not occur in %s", old, glob)
		}
	}
	return nil
}
