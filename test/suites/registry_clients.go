package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// The clients' serializer tests use an in-process mock of the schema registry; these suites
// point them at Polylog instead. Polylog has no registry of encryption keys, so the encryption
// tests keep the client's mock key registry and its local key service. The drivers of cloud key
// services are removed.

// registrygo is the tests of Confluent's Go client that use a schema registry.
func registrygo() suite {
	return suite{
		name: "registrygo", about: "confluent-kafka-go v2.14.1, schemaregistry and its serializers", needs: []tool{toolGo, toolGCC},
		run: func(e *env, skipped []string) (results, error) {
			module, err := e.goModule(registryGoModule)
			if err != nil {
				return nil, err
			}
			dir := filepath.Join(module, "schemaregistry")
			return e.withRegistry(func(r *registry) (results, error) {
				err := errors.Join(
					rewrite(filepath.Join(dir, "schemaregistry_client_test.go"), `url = "mock://"`, fmt.Sprintf("url = %q", r.url)),
					rewrite(filepath.Join(dir, "serde", "*", "*_test.go"), `mock://`, r.url, `(?m)^.*/(awskms|azurekms|gcpkms|hcvault)"$`, ""),
					rewrite(filepath.Join(dir, "rules", "encryption", "deks", "dekregistry_client.go"), `mock://`, r.url))
				if err != nil {
					return nil, err
				}
				all := results{}
				// The other tests of the client's own package need its mock.
				if err := r.runGoTests(dir, []string{"TestClient"}, skipped, all); err != nil {
					return nil, err
				}
				for _, format := range []string{"avro", "avrov2", "jsonschema", "protobuf"} {
					tests, err := functions(filepath.Join(dir, "serde", format, "*_test.go"))
					if err != nil {
						return nil, err
					}
					tests = slices.DeleteFunc(tests, func(name string) bool { return name == "TestDecimalConversion" }) // uses no registry
					if err := r.runGoTests(filepath.Join(dir, "serde", format), tests, skipped, all); err != nil {
						return nil, err
					}
				}
				return all, nil
			})
		},
	}
}

// runGoTests runs each of a package's tests against an empty registry, and adds the outcomes to all.
func (r *registry) runGoTests(dir string, tests, skipped []string, all results) error {
	e, program := r.env, filepath.Join(dir, "tests")
	match, err := regexp.Compile(e.match)
	if err != nil {
		return fmt.Errorf("-run: %w", err)
	}
	if err := e.goWithC(dir, "test", "-c", "-vet=off", "-o", program); err != nil {
		return fmt.Errorf("compile the tests in %s: %w", dir, err)
	}
	for _, test := range tests {
		if slices.Contains(skipped, test) || !match.MatchString(test) {
			continue
		}
		if err := r.empty(); err != nil {
			return err
		}
		out, err := e.output(e.command(dir, program, "-test.v", "-test.timeout=2m", "-test.run=^"+test+"$"))
		if err != nil {
			return err
		}
		all[test] = fail
		if strings.Contains(out, "--- PASS: "+test+" ") {
			all[test] = pass
		}
	}
	return nil
}

// installRegistryJS returns the folder with Confluent's JavaScript client, jest and KafkaJS.
func (e *env) installRegistryJS() (string, error) {
	dir := filepath.Join(e.cache, "registryjs")
	install := e.command(e.dir, "npm", "install", "--silent", "--ignore-scripts",
		"--prefix", dir, registryJSPackage, "jest@29.7.0", kafkajsPackage)
	if err := once(dir+".done", install.Run); err != nil {
		return "", fmt.Errorf("install %s: %w", registryJSPackage, err)
	}
	return dir, nil
}

// registryjs is the tests of Confluent's JavaScript client that use a schema registry.
func registryjs() suite {
	return suite{
		name: "registryjs", about: registryJSPackage + ", its end-to-end and serializer tests", needs: []tool{toolNode, toolNPM},
		run: func(e *env, _ []string) (results, error) {
			installed, err := e.installRegistryJS()
			if err != nil {
				return nil, err
			}
			modules, dist := filepath.Join(installed, "node_modules"), filepath.Join(e.dir, "dist")
			err = errors.Join(copyRegistryFiles(e.dir), os.Symlink(modules, filepath.Join(e.dir, "node_modules")),
				os.CopyFS(dist, os.DirFS(filepath.Join(modules, "@confluentinc", "schemaregistry", "dist"))))
			if err != nil {
				return nil, err
			}
			return e.withRegistry(func(r *registry) (results, error) {
				err := errors.Join(
					rewrite(filepath.Join(dist, "test", "test-constants.js"),
						`http://localhost:8081`, r.url, `basicAuthCredentials: basicAuthCredentials,`, ""),
					rewrite(filepath.Join(dist, "e2e", "*.spec.js"), `localhost:9092`, r.server.kafka),
					// Disable afterEach, because it deletes a subject that not every test
					// creates.
					rewrite(filepath.Join(dist, "test", "serde", "*.spec.js"), `mock://`, r.url,
						`(?m)^.*\b(aws|azure|gcp|hcvault)_driver_1\b.*$`, "", `\(0, globals_1\.afterEach\)`, "void "),
					rewrite(filepath.Join(dist, "rules", "encryption", "dekregistry", "dekregistry-client.js"), `mock://`, r.url))
				if err != nil {
					return nil, err
				}
				return r.runJest(filepath.Join(modules, ".bin", "jest"))
			})
		},
	}
}

const jestConfig = `{
	"testRegex": "dist/(e2e/.*|test/serde/(avro|json|protobuf))\\.spec\\.js$",
	"testTimeout": 60000,
	"transform": {},
	"setupFilesAfterEnv": ["<rootDir>/empty.js"],
	"moduleNameMapper": {
		"^@confluentinc/kafka-javascript$": "<rootDir>/kafka.js",
		"^@confluentinc/schemaregistry/(.*)$": "<rootDir>/dist/$1"
	}
}`

// runJest runs the JavaScript tests. They ask for an empty registry over HTTP; see empty.js.
func (r *registry) runJest(jest string) (results, error) {
	var mu sync.Mutex
	emptier := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if err := r.empty(); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	}))
	defer emptier.Close()
	e, reportFile := r.env, filepath.Join(r.env.dir, "report.json")
	cmd := e.command(e.dir, jest, "--config", jestConfig, "--runInBand", "--forceExit",
		"--json", "--outputFile", reportFile, "--testNamePattern", e.match)
	cmd.Env = append(os.Environ(), "EMPTY_REGISTRY_URL="+emptier.URL)
	if _, err := e.output(cmd); err != nil {
		return nil, err
	}
	var report struct {
		NumRuntimeErrorTestSuites int
		TestResults               []struct {
			Name             string
			AssertionResults []struct{ Title, Status string }
		}
	}
	text, err := os.ReadFile(reportFile)
	if err := errors.Join(err, json.Unmarshal(text, &report)); err != nil || report.NumRuntimeErrorTestSuites > 0 {
		return nil, errors.Join(err, fmt.Errorf("jest did not run all files; its output is in %s", e.log.Name()))
	}
	all, outcomes := results{}, map[string]outcome{"passed": pass, "failed": fail, "pending": skip}
	for _, file := range report.TestResults {
		for _, test := range file.AssertionResults {
			name := strings.TrimSuffix(filepath.Base(file.Name), ".spec.js") + "/" + strings.Join(strings.Fields(test.Title), "_")
			for all[name] != "" { // some tests share a title
				name += "+"
			}
			all[name] = outcomes[test.Status]
		}
	}
	return all, nil
}
