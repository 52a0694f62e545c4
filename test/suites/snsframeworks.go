package main

import (
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const springAWSVersion = "3.4.0"

//go:embed frameworks/SpringSns.java
var springSNSApp string

//go:embed frameworks/broadcast.py
var celeryBroadcast string

//go:embed frameworks/sns.tf
var tofuConfig string

// onlyAt returns an environment in which AWS's SDKs know no server but s, and look up no
// credentials.
func onlyAt(s *server) []string {
	others := slices.DeleteFunc(os.Environ(), func(entry string) bool { return strings.HasPrefix(entry, "AWS_") })
	return append(others,
		"AWS_ENDPOINT_URL=http://"+s.aws, "AWS_EC2_METADATA_DISABLED=true", "AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test",
		"AWS_DEFAULT_REGION=us-east-1", "AWS_REGION=us-east-1", "AWS_CONFIG_FILE=/dev/null", "AWS_SHARED_CREDENTIALS_FILE=/dev/null")
}

// awsProgram runs a program against a fresh server, whose AWS address is the last argument. A
// test for which the program prints no outcome has failed.
func (e *env) awsProgram(tests []string, program string, args ...string) (results, error) {
	return e.serving(func(s *server) (results, error) {
		cmd := e.command(e.dir, program, append(args, s.aws)...)
		cmd.Env = onlyAt(s)
		out, err := e.output(cmd)
		r := parseLines(out)
		for _, name := range tests {
			if r[name] == "" {
				r[name] = fail
			}
		}
		return r, err
	})
}

// springsns runs an application of Spring Cloud AWS.
func springsns() suite {
	return suite{
		name:  "springsns",
		about: "Spring Cloud AWS " + springAWSVersion + ": SnsTemplate and SQS listeners",
		needs: []tool{toolJava, toolJavac, toolMaven},
		run: func(e *env, _ []string) (results, error) {
			dir := filepath.Join(e.cache, "springsns-"+springAWSVersion)
			lib := filepath.Join(dir, "lib")
			err := once(dir+".done", func() error { return e.fetchJars(dir, fmt.Sprintf(springAWSPOM, springVersion, springAWSVersion)) })
			if err != nil {
				return nil, err
			}
			if err := e.compile(lib, "SpringSns", springSNSApp); err != nil {
				return nil, err
			}
			path := filepath.Join(lib, "*") + string(os.PathListSeparator) + e.dir
			return e.awsProgram([]string{"wrapped", "raw", "filter", "batch", "fifo", "lookup"}, "java",
				"-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", path, "SpringSns")
		},
	}
}

const springAWSPOM = `<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>suites</groupId><artifactId>springsns</artifactId><version>1</version>
  <dependencyManagement><dependencies><dependency>
    <groupId>org.springframework.boot</groupId><artifactId>spring-boot-dependencies</artifactId><version>%[1]s</version>
    <type>pom</type><scope>import</scope>
  </dependency></dependencies></dependencyManagement>
  <dependencies>
    <dependency><groupId>org.springframework.boot</groupId><artifactId>spring-boot-starter-json</artifactId></dependency>
    <dependency><groupId>io.awspring.cloud</groupId><artifactId>spring-cloud-aws-starter-sns</artifactId><version>%[2]s</version></dependency>
    <dependency><groupId>io.awspring.cloud</groupId><artifactId>spring-cloud-aws-starter-sqs</artifactId><version>%[2]s</version></dependency>
  </dependencies>
</project>
`

// celerysns runs two Celery workers that share a broadcast queue.
func celerysns() suite {
	return suite{
		name: "celerysns", about: "Celery 5.7.0: broadcasts through kombu's SNS fanout", needs: []tool{toolPython},
		run: func(e *env, _ []string) (results, error) {
			venv := filepath.Join(e.cache, "celerysns")
			python := filepath.Join(venv, "bin", "python")
			err := once(venv+".done", func() error {
				if err := e.command(e.dir, "python3", "-m", "venv", venv).Run(); err != nil {
					return err
				}
				return e.command(e.dir, python, "-m", "pip", "install", "-q", "celery[sqs]==5.7.0", "kombu[sqs]==5.7.0").Run()
			})
			if err := errors.Join(err, os.WriteFile(filepath.Join(e.dir, "broadcast.py"), []byte(celeryBroadcast), 0o644)); err != nil {
				return nil, fmt.Errorf("install Celery: %w", err)
			}
			return e.awsProgram([]string{
				"every_worker_runs_a_broadcast",
				"one_worker_runs_a_task",
				"broadcast_outlives_a_worker",
			}, python, "broadcast.py")
		},
	}
}

// watermillsns is the tests of Watermill's publisher and subscriber for SNS.
func watermillsns() suite {
	return suite{
		name: "watermillsns", about: "watermill-aws 1.0.1, package sns", needs: []tool{toolGo},
		run: func(e *env, skipped []string) (results, error) {
			dir, err := e.goModule("github.com/ThreeDotsLabs/watermill-aws@v1.0.1")
			if err != nil {
				return nil, err
			}
			dir = filepath.Join(dir, "sns")
			return e.serving(func(s *server) (results, error) {
				const newSubscriber = "sub, err := sns.NewSubscriber("
				file := filepath.Join(dir, "pubsub_test.go")
				if err := errors.Join(adapt(file, "localhost:4566", s.aws), adapt(file, newSubscriber, createTopicFirst+newSubscriber)); err != nil {
					return nil, err
				}
				return e.goTest(dir, onlyAt(s), skipped, "-parallel=16")
			})
		},
	}
}

// createTopicFirst is added to Watermill's tests, which subscribe to topics that nobody has created.
// SNS answers that with NotFound.
const createTopicFirst = `queueName := subConfig.GenerateSqsQueueName
	subConfig.GenerateSqsQueueName = func(ctx context.Context, arn sns.TopicArn) (string, error) {
		topic, err := sns.ExtractTopicNameFromTopicArn(arn)
		if err == nil {
			_, err = amazonsns.NewFromConfig(subConfig.AWSConfig, subConfig.OptFns...).CreateTopic(ctx, &amazonsns.CreateTopicInput{Name: aws.String(string(topic))})
		}
		if err != nil {
			return "", err
		}
		return queueName(ctx, arn)
	}
	`

// opentofu applies, changes and destroys a configuration of topics and subscriptions. Without
// access to OpenTofu's registry, set TF_CLI_ARGS_init to -plugin-dir=FOLDER.
func opentofu() suite {
	return suite{
		name: "opentofu", about: "OpenTofu with the AWS provider 6.46.0: SNS topics and subscriptions", needs: []tool{toolTofu},
		run: func(e *env, _ []string) (results, error) {
			if err := os.WriteFile(filepath.Join(e.dir, "sns.tf"), []byte(tofuConfig), 0o644); err != nil {
				return nil, fmt.Errorf("write the configuration: %w", err)
			}
			if err := e.command(e.dir, "tofu", "init", "-input=false", "-no-color").Run(); err != nil {
				return nil, fmt.Errorf("install the provider: %w", err)
			}
			return e.serving(e.tofuSteps)
		},
	}
}

func (e *env) tofuSteps(s *server) (results, error) {
	r := results{}
	for _, step := range []struct{ name, verb, kind, want string }{
		{"create", "apply", "order", "6 added, 0 changed, 0 destroyed"},
		{"no_difference", "apply", "order", "No changes."},
		{"change_in_place", "apply", "refund", "0 added, 2 changed, 0 destroyed"},
		{"no_difference_after_change", "apply", "refund", "No changes."},
		{"destroy", "destroy", "refund", "6 destroyed"},
	} {
		cmd := e.command(e.dir, "tofu", step.verb, "-auto-approve", "-input=false",
			"-no-color", "-var=endpoint=http://"+s.aws, "-var=kind="+step.kind)
		cmd.Env = onlyAt(s)
		out, err := e.output(cmd)
		if err != nil {
			return nil, err
		}
		r[step.name] = fail
		if cmd.ProcessState.Success() && strings.Contains(out, step.want) {
			r[step.name] = pass
		}
	}
	return r, nil
}
