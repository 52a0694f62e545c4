package kinesis

import (
	"encoding/json"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

type describeLimitsOutput struct {
	ShardLimit    int64 `aws:"ShardLimit"`
	OpenShards    int64 `aws:"OpenShardCount"`
	OnDemand      int64 `aws:"OnDemandStreamCount"`
	OnDemandLimit int64 `aws:"OnDemandStreamCountLimit"`
}

func (r *request) describeLimits(*anyStream) (*describeLimitsOutput, error) {
	out := &describeLimitsOutput{ShardLimit: topic.MaxPartitions, OnDemandLimit: topic.MaxTopics}
	for s := range r.streams {
		if s.attributes.OnDemand {
			out.OnDemand++
		} else {
			out.OpenShards += int64(len(s.Lineage().Open))
		}
	}
	return out, nil
}

// The states of an account's minimum throughput billing commitment.
const (
	enabled  = "ENABLED"
	disabled = "DISABLED"
)

// commitment is an account's only setting. It concerns Amazon's billing, and is only stored and
// reported.
type commitment struct {
	Status      string         `aws:"Status"               json:"status"`
	Started     *aws.Timestamp `aws:"StartedAt"            json:"started,omitempty"`
	Ended       *aws.Timestamp `aws:"EndedAt"              json:"ended,omitempty"`
	EarliestEnd *aws.Timestamp `aws:"EarliestAllowedEndAt" json:"earliest-end,omitempty"`
}

type accountSettings struct {
	Commitment commitment `aws:"MinimumThroughputBillingCommitment"`
}

// accountRef is a request about the caller's account.
type accountRef struct{}

func (*accountRef) check(*violations)       {}
func (*accountRef) locate(r *request) error { return r.allowed(access.Cluster, "") }

// account returns the settings of the account, and the command that would replace them.
func (r *request) account() (*accountSettings, *item.Put, error) {
	put := &item.Put{Key: item.Key{Tenant: r.tenant, Table: "kinesis", Name: "commitment"}}
	if err := broker.Await(func(done func(error)) { r.Broker.ReadBarrier(r.Broker.Items.ItemShard(put.Key, false), done) }); err != nil {
		return nil, nil, err
	}
	s := &accountSettings{commitment{Status: disabled}}
	i, err := r.Broker.Items.Item(put.Key, false)
	if err != nil {
		return nil, nil, err
	}
	if i != nil {
		put.Was = i.Version
		if err := json.Unmarshal(i.Value, &s.Commitment); err != nil {
			return nil, nil, fmt.Errorf("decoding the settings of an account: %w", err)
		}
	}
	return s, put, nil
}

func (r *request) describeAccount(*accountRef) (*accountSettings, error) {
	s, _, err := r.account()
	return s, err
}

type updateAccountInput struct {
	accountRef
	accountSettings
}

func (in *updateAccountInput) check(v *violations) {
	v.oneOf("minimumThroughputBillingCommitment.status", aws.Text(in.Commitment.Status), enabled, disabled)
}

func (r *request) updateAccount(in *updateAccountInput) (*accountSettings, error) {
	s, put, err := r.account()
	if err != nil || s.Commitment.Status == in.Commitment.Status {
		return s, err
	}
	if now := aws.Timestamp(r.now()); in.Commitment.Status == enabled {
		s.Commitment = commitment{Status: enabled, Started: &now, EarliestEnd: &now}
	} else {
		s.Commitment.Status, s.Commitment.Ended = disabled, &now
	}
	if put.Value, err = json.Marshal(s.Commitment); err != nil {
		return nil, fmt.Errorf("encoding the settings of an account: %w", err)
	}
	_, err = broker.AwaitValue(func(done func(*item.Item, error)) { r.Broker.Items.PutItem(r.Call, put, false, done) })
	return s, err
}
