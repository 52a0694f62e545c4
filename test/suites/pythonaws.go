package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
)

// moto runs the SQS tests of moto, the usual AWS mock for Python. moto also runs them against
// AWS itself.
func moto() suite {
	return suite{
		name: "moto", about: "moto 5.2.7, its tests of SQS", needs: []tool{toolPython},
		run: func(e *env, skipped []string) (results, error) {
			return e.moto(noQueues, "tests/test_sqs", []string{"test_sqs.py", "test_sqs_message_attributes.py"}, skipped)
		},
	}
}

// motosns runs moto's tests of SNS, except the files about mobile push, CloudFormation, HTTP
// subscriptions and moto's own code.
func motosns() suite {
	return suite{
		name: "motosns", about: "moto 5.2.7, its tests of SNS", needs: []tool{toolPython},
		run: func(e *env, skipped []string) (results, error) {
			return e.moto(noQueues+noTopics, "tests/test_sns", []string{
				"test_topics.py", "test_subscriptions.py", "test_publishing.py", "test_publish_batch.py",
			}, skipped)
		},
	}
}

// moto runs some of moto's tests. The first argument is Python code that deletes the server's
// state; it is appended to motoSetup as the body of the last function there.
func (e *env) moto(forget, folder string, files, skipped []string) (results, error) {
	python, source, err := e.pythonSource("moto==5.2.7", "moto[sqs]==5.2.7",
		"freezegun==1.5.5", "flask==3.1.2", "flask_cors==6.0.1", "setuptools")
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(source, "conftest.py"), []byte(motoSetup+forget), 0o600); err != nil {
		return nil, fmt.Errorf("prepare the tests: %w", err)
	}
	return e.pytestAWS(python, source, folder, files, skipped)
}

// motoSetup sets the account that the tests expect, and deletes all state before each test, as
// moto's own server does.
const motoSetup = `import os

import boto3
import pytest
from moto.core.config import default_user_config

default_user_config["core"]["mock_credentials"] = False


@pytest.fixture(autouse=True)
def forget():`

const noQueues = `
    client = boto3.client("sqs", endpoint_url=os.environ["AWS_ENDPOINT_URL"])
    for url in client.list_queues().get("QueueUrls", []):
        client.delete_queue(QueueUrl=url)
`

const noTopics = `
    client = boto3.client("sns", endpoint_url=os.environ["AWS_ENDPOINT_URL"])
    for page in client.get_paginator("list_topics").paginate():
        for topic in page["Topics"]:
            client.delete_topic(TopicArn=topic["TopicArn"])
`

// kombusqs is the integration tests of Celery's messaging over SQS.
func kombusqs() suite {
	return suite{
		name: "kombusqs", about: "kombu 5.7.0 over SQS", needs: []tool{toolPython},
		run: func(e *env, skipped []string) (results, error) {
			python, source, err := e.pythonSource("kombu==5.7.0", "kombu[sqs]==5.7.0")
			if err != nil {
				return nil, err
			}
			return e.pytestAWS(python, source, "t/integration", []string{"test_sqs.py"}, skipped)
		},
	}
}

// pytestAWS runs test files against a fresh server. Their environment has no setting that could
// make them contact the real AWS.
func (e *env) pytestAWS(python, source, folder string, files, skipped []string) (results, error) {
	return e.serving(func(s *server) (results, error) {
		host, port, err := net.SplitHostPort(s.aws)
		if err != nil {
			return nil, fmt.Errorf("read the server's address: %w", err)
		}
		report := filepath.Join(e.dir, "report.xml")
		args := []string{"-m", "pytest", "--timeout=120", "--junitxml=" + report}
		for _, file := range files {
			args = append(args, folder+"/"+file)
		}
		for _, name := range skipped {
			args = append(args, "--deselect", deselect(folder, name))
		}
		endpoint := "http://" + s.aws
		cmd := e.command(source, python, args...)
		cmd.Env = append(os.Environ(),
			"AWS_ENDPOINT_URL="+endpoint, "AWS_EC2_METADATA_DISABLED=true", "AWS_ACCESS_KEY_ID=123456789012", "AWS_SECRET_ACCESS_KEY=any",
			"AWS_DEFAULT_REGION=us-east-1", "AWS_REGION=us-east-1", "AWS_CONFIG_FILE=/dev/null", "AWS_SHARED_CREDENTIALS_FILE=/dev/null",
			"TEST_SERVER_MODE=true", "TEST_SERVER_MODE_ENDPOINT="+endpoint, "MOTO_CALL_RESET_API=false", "SQS_HOST="+host, "SQS_PORT="+port)
		if _, err := e.output(cmd); err != nil {
			return nil, err
		}
		return readJUnit(report)
	})
}
