package main

import (
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
)

const (
	kinesisJSPackage = "@aws-sdk/client-kinesis@3.1186.0"
	kclVersion       = "3.5.1"
	kcl1Version      = "1.15.3"
	binderVersion    = "4.0.4"
)

//go:embed clients/kinesis.js
var kinesisJS string

//go:embed frameworks/Kcl.java
var kclApplication string

//go:embed frameworks/Kcl1.java
var kcl1Application string

//go:embed frameworks/SpringKinesis.java
var binderApplication string

// motokinesis is moto's tests of Kinesis, which use boto3.
func motokinesis() suite {
	return suite{
		name: "motokinesis", about: "moto 5.2.7, its tests of Kinesis", needs: []tool{toolPython},
		run: func(e *env, skipped []string) (results, error) {
			return e.moto(noStreams, "tests/test_kinesis", []string{
				"test_kinesis.py", "test_kinesis_boto3.py", "test_kinesis_encryption.py", "test_kinesis_monitoring.py",
				"test_kinesis_resource_policy.py", "test_kinesis_stream_consumers.py", "test_kinesis_stream_limits.py",
			}, skipped)
		},
	}
}

const noStreams = `
    client = boto3.client("kinesis", endpoint_url=os.environ["AWS_ENDPOINT_URL"])
    for name in client.list_streams()["StreamNames"]:
        client.delete_stream(StreamName=name, EnforceConsumerDeletion=True)
`

// kinesisjs runs round trips through the JavaScript SDK, which uses only HTTP/2.
func kinesisjs() suite {
	return suite{
		name: "kinesisjs", about: "round trips of Amazon's JavaScript SDK for Kinesis", needs: []tool{toolNode, toolNPM},
		run: func(e *env, skipped []string) (results, error) {
			dir := filepath.Join(e.cache, "kinesisjs")
			if err := once(dir+".done", e.command(e.dir, "npm", "install", "--silent", "--prefix", dir, kinesisJSPackage).Run); err != nil {
				return nil, fmt.Errorf("install %s: %w", kinesisJSPackage, err)
			}
			return e.roundTripsAt(func(s *server) string { return s.aws }, dir, "node", "kinesis.js", kinesisJS, skipped)
		},
	}
}

// kcl is an application of the Kinesis Client Library, with the Java SDK in CBOR.
func kcl() suite {
	return suite{
		name: "kcl", about: "the Kinesis Client Library " + kclVersion + ", with a split and a killed worker",
		needs: []tool{toolJava, toolJavac, toolMaven},
		run: func(e *env, _ []string) (results, error) {
			return e.runKCL("software.amazon.kinesis", kclVersion, "Kcl", kclApplication, "sdk", "fanout", "polling")
		},
	}
}

// kcl1 runs an application of version 1 of the Kinesis Client Library, which updates its leases
// with DynamoDB's legacy condition syntax.
func kcl1() suite {
	return suite{
		name: "kcl1", about: "the Kinesis Client Library " + kcl1Version + ", resuming from its checkpoint",
		needs: []tool{toolJava, toolJavac, toolMaven},
		run: func(e *env, _ []string) (results, error) {
			return e.runKCL("com.amazonaws", kcl1Version, "Kcl1", kcl1Application, "checkpoint", "resume", "split")
		},
	}
}

// springkinesis runs an application of Spring Cloud Stream's Kinesis binder, which keeps its
// checkpoints and locks in DynamoDB, and carries on if it cannot.
func springkinesis() suite {
	return suite{
		name: "springkinesis", about: "Spring Cloud Stream's Kinesis binder " + binderVersion + ", resuming from its checkpoints",
		needs: []tool{toolJava, toolJavac, toolMaven},
		run: func(e *env, _ []string) (results, error) {
			dir := filepath.Join(e.cache, "springkinesis-"+binderVersion)
			lib := filepath.Join(dir, "lib")
			err := once(dir+".done", func() error {
				return e.fetchJars(dir, fmt.Sprintf(binderPOM, binderVersion))
			})
			if err != nil {
				return nil, err
			}
			if err := e.compile(lib, "SpringKinesis", binderApplication); err != nil {
				return nil, err
			}
			path := filepath.Join(lib, "*") + string(os.PathListSeparator) + e.dir
			return e.awsProgram([]string{"once", "restart", "time_to_live"}, "java",
				"-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", path, "SpringKinesis")
		},
	}
}

// binderPOM is not the result of pom, whose logging backend would conflict with Spring Boot's.
const binderPOM = `<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>suites</groupId><artifactId>springkinesis</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.springframework.cloud</groupId><artifactId>spring-cloud-stream-binder-kinesis</artifactId><version>%s</version></dependency>
  </dependencies>
</project>
`

// runKCL compiles a class against a version of KCL from a Maven group, and runs it against a
// fresh server. A test for which the class prints no outcome is treated as failed.
func (e *env) runKCL(group, version, class, source string, tests ...string) (results, error) {
	dir := filepath.Join(e.cache, "kcl-"+version)
	err := once(dir+".done", func() error {
		return e.fetchJars(dir, pom("kcl", []string{group + ":amazon-kinesis-client:" + version, "org.slf4j:slf4j-api:1.7.36"}))
	})
	if err := errors.Join(err, os.WriteFile(filepath.Join(e.dir, class+".java"), []byte(source), 0o644)); err != nil {
		return nil, err
	}
	classes := filepath.Join(dir, "lib", "*") + string(os.PathListSeparator) + "."
	if err := e.command(e.dir, "javac", "-proc:none", "-cp", classes, class+".java").Run(); err != nil {
		return nil, fmt.Errorf("compile the application: %w", err)
	}
	return e.serving(func(s *server) (results, error) {
		cmd := e.command(e.dir, "java", "-cp", classes, class, "http://"+s.aws)
		cmd.Env = append(os.Environ(), "AWS_EC2_METADATA_DISABLED=true")
		out, err := e.output(cmd)
		r := results{}
		for _, name := range tests {
			r[name] = fail
		}
		maps.Copy(r, parseLines(out))
		return r, err
	})
}
