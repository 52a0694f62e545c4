package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
)

// awsConfig points Amazon's SDK at the server, which accepts any credentials from this machine.
// It reads neither the user's profiles nor the environment.
func awsConfig(s *server) aws.Config {
	return aws.Config{
		Region: "us-east-1", BaseEndpoint: new("http://" + s.at["aws"]),
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: "any", SecretAccessKey: "any"}, nil
		}),
	}
}

// notifier publishes each order to an SNS topic, to which the queue emails is subscribed.
func notifier(ctx context.Context, s *server) error {
	client := sns.NewFromConfig(awsConfig(s))
	for o := range orders(ctx) {
		_, err := client.Publish(ctx, &sns.PublishInput{
			TopicArn: new("arn:aws:sns:us-east-1:000000000000:confirmations"),
			Message:  new(string(toJSON(o))),
		})
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// mailer deletes the SQS messages that it has handled. It leaves those with an invalid address,
// and the queue's redrive policy moves them to emails-failed.
func mailer(ctx context.Context, s *server) error {
	client, queue := sqs.NewFromConfig(awsConfig(s)), new("http://"+s.at["aws"]+"/000000000000/emails")
	for {
		received, err := client.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: queue, MaxNumberOfMessages: 10, WaitTimeSeconds: 20})
		if err != nil {
			return err
		}
		for _, message := range received.Messages {
			var o order
			if json.Unmarshal([]byte(aws.ToString(message.Body)), &o) != nil || !strings.Contains(o.Email, "@") {
				continue
			}
			if _, err := client.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: queue, ReceiptHandle: message.ReceiptHandle}); err != nil {
				return fmt.Errorf("order %s: %w", o.ID, err)
			}
		}
	}
}
