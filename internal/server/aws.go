package server

import (
	"context"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/protocol/dynamodb"
	"github.com/polylog-mq/polylog/internal/protocol/kinesis"
	"github.com/polylog-mq/polylog/internal/protocol/sns"
	"github.com/polylog-mq/polylog/internal/protocol/sqs"
	"github.com/polylog-mq/polylog/internal/server/config"
)

func awsProtocol() *protocol {
	return &protocol{
		name: "aws", title: "SQS, SNS, Kinesis", hint: "SQS, SNS, Kinesis",
		endpoint:        func(c *config.Config) config.Endpoint { return c.AWS.Endpoint },
		optionalAddress: config.DefaultAWS,
		alpn:            []string{"h2", "http/1.1"},
		start:           startAWS,
	}
}

func startAWS(s *Server) (service, error) {
	ages := kinesis.NewIteratorAges(s.opts.Clock)
	return awsService{
		aws.New(aws.Options{
			Logger:       s.log,
			Audit:        s.audit,
			Keys:         s.keys,
			Definitions:  s.Broker(),
			LocalHosts:   s.localHosts(),
			RequireLogin: s.opts.Config.RequireLogin,
			Clock:        s.opts.Clock,
			Budget:       s.Budget(),
			OnRequest:    s.Broker().NoteRequest,
			Shedding:     s.shedder.Port("aws"),
			Strict:       s.opts.Config.AWS.Strict,
			Services: []aws.Service{
				sqs.New(sqs.Options{Engine: sqs.Over(s.Broker()), Access: s.Broker(), Pauses: s.opts.Config.AWS.SQSPauses}),
				sns.New(sns.Options{Broker: s.Broker(), Access: s.Broker(), Cluster: &s.calls}),
				kinesis.New(kinesis.Options{Broker: s.Broker(), Access: s.Broker(), Clock: s.opts.Clock, Ages: ages, Logger: s.log}),
				dynamodb.New(dynamodb.Options{Broker: s.Broker(), Access: s.Broker(), Clock: s.opts.Clock, Logger: s.log}),
			},
		}),
		ages,
	}, nil
}

// deleteExpiredItems applies the time to live of DynamoDB tables until ctx is done. A restored
// cluster keeps its items while it is paused.
func (s *Server) deleteExpiredItems(ctx context.Context) {
	if s.backup.AwaitResumed(ctx) != nil {
		return
	}
	dynamodb.DeleteExpired(ctx, dynamodb.Options{Broker: s.Broker(), Clock: s.opts.Clock, Logger: s.log})
}

// awsService adapts the server of the AWS APIs to ops.Clients.
type awsService struct {
	*aws.Server
	ages *kinesis.IteratorAges
}

// IteratorAges implements ops.KinesisReaders.
func (a awsService) IteratorAges() map[kinesis.StreamName]time.Duration { return a.ages.Largest() }

// Connections implements ops.Clients.
func (a awsService) Connections(context.Context) (all []apitypes.Connection) {
	for _, c := range a.Server.Connections() {
		all = append(all, apitypes.Connection{Name: c.Name, Address: c.Client, Connected: c.Since.UnixMilli(), TLS: c.TLS})
	}
	return all
}

// CountConnections implements ops.Clients.
func (a awsService) CountConnections() int { return len(a.Server.Connections()) }

// CloseConnection implements ops.Clients.
func (a awsService) CloseConnection(name, _ string) bool { return a.Server.CloseConnection(name) }
