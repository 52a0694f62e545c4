package kinesis

import (
	"math"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
)

// The values of settings.
const (
	provisioned = "PROVISIONED"
	onDemand    = "ON_DEMAND"

	autoDistribution = "AUTO"
	keyDistribution  = "USER_PARTITION_KEY"

	unencrypted = "NONE"
	kms         = "KMS"

	allMetrics = "ALL"
)

var errAutoProvisioned = errArgument.Say("The record distribution strategy AUTO is only for streams in ON_DEMAND mode.")

// retention returns for how many ms the stream keeps records; ok is false if forever.
func (s *stream) retention() (ms int64, ok bool) {
	return s.Settings.RetentionMs, s.Settings.Delete && s.Settings.RetentionMs >= 0
}

// retentionHours returns the retention in whole hours, clamped to the range that Kinesis can
// report.
func (s *stream) retentionHours() int64 {
	ms, ok := s.retention()
	if !ok {
		return maxRetentionHours
	}
	return min(max(ms/time.Hour.Milliseconds(), 1), maxRetentionHours)
}

type retentionInput struct {
	streamRef
	Hours *int64 `aws:"RetentionPeriodHours"`
}

func (in *retentionInput) check(v *violations) {
	v.required("retentionPeriodHours", in.Hours != nil)
	in.streamRef.check(v)
}

func (r *request) increaseRetention(in *retentionInput) (*nothing, error) {
	return &nothing{}, r.setRetention(*in.Hours, true)
}

func (r *request) decreaseRetention(in *retentionInput) (*nothing, error) {
	return &nothing{}, r.setRetention(*in.Hours, false)
}

func (r *request) setRetention(hours int64, increase bool) error {
	const (
		outside  = "%s allowed retention period is %d hours. Requested retention period (%d hours) is too %s."
		wrongWay = "Requested retention period (%d hours) for stream %s can not be %s than existing retention period (%d hours). Use %sRetentionPeriod API."
	)
	switch was := r.stream.retentionHours(); {
	case hours < minRetentionHours:
		return errArgument.Say(outside, "Minimum", minRetentionHours, hours, "short")
	case hours > maxRetentionHours:
		return errArgument.Say(outside, "Maximum", maxRetentionHours, hours, "long")
	case increase && hours < was:
		return errArgument.Say(wrongWay, hours, r.stream.Name, "shorter", was, "Decrease")
	case !increase && hours > was:
		return errArgument.Say(wrongWay, hours, r.stream.Name, "longer", was, "Increase")
	case increase && hours == was: // the topic's retention may exceed the reported hours
		return nil
	}
	change := metadata.ConfigChange{Op: metadata.ConfigSet, Name: "retention.ms", Value: millis(time.Duration(hours) * time.Hour)}
	return awaitTopic(func(done func([]metadata.TopicResult)) {
		r.Broker.Metadata.AlterTopics(r.Call, []metadata.AlterTopic{{UUID: r.stream.UUID, Changes: []metadata.ConfigChange{change}}}, false, done)
	})
}

type modeDetails struct {
	Mode aws.Text `aws:"StreamMode"`
}

func (m *modeDetails) check(v *violations) {
	if m != nil {
		v.oneOf("streamModeDetails.streamMode", m.Mode, onDemand, provisioned)
	}
}

func (m *modeDetails) onDemand() bool { return string(m.Mode) == onDemand }

type updateModeInput struct {
	streamRef
	Mode      *modeDetails `aws:"StreamModeDetails"`
	WarmMiBps *int64       `aws:"WarmThroughputMiBps"`
}

func (in *updateModeInput) check(v *violations) {
	v.required("streamModeDetails", in.Mode != nil)
	in.Mode.check(v)
	v.warmThroughput(in.WarmMiBps)
	in.streamRef.check(v)
}

func (r *request) updateMode(in *updateModeInput) (*nothing, error) {
	return &nothing{}, r.change(func(n *attributes) error {
		n.OnDemand = in.Mode.onDemand()
		if n.Auto && !n.OnDemand {
			return errAutoProvisioned
		}
		if in.WarmMiBps != nil || !n.OnDemand {
			n.WarmMiBps = in.WarmMiBps
		}
		return nil
	})
}

type distributionInput struct {
	streamRef
	Distribution aws.Text `aws:"RecordDistributionStrategy"`
}

func (v *violations) distribution(s aws.Text) {
	v.oneOf("recordDistributionStrategy", s, autoDistribution, keyDistribution)
}

func (in *distributionInput) check(v *violations) {
	v.distribution(in.Distribution)
	in.streamRef.check(v)
}

func (r *request) updateDistribution(in *distributionInput) (*nothing, error) {
	return &nothing{}, r.change(func(n *attributes) error {
		n.Auto = string(in.Distribution) == autoDistribution
		if n.Auto && !n.OnDemand {
			return errAutoProvisioned
		}
		return nil
	})
}

type recordSizeInput struct {
	streamRef
	KiB *int64 `aws:"MaxRecordSizeInKiB"`
}

func (in *recordSizeInput) check(v *violations) {
	v.required("maxRecordSizeInKiB", in.KiB != nil)
	v.number("maxRecordSizeInKiB", in.KiB, defaultRecordKiB, maxRecordKiB)
	in.streamRef.check(v)
}

func (r *request) updateRecordSize(in *recordSizeInput) (*nothing, error) {
	return r.set(func(n *attributes) { n.RecordKiB = *in.KiB })
}

type warmThroughputInput struct {
	streamRef
	MiBps *int64 `aws:"WarmThroughputMiBps"`
}

type warmThroughputOutput struct {
	streamNames
	Warm warmThroughput `aws:"WarmThroughput"`
}

type warmThroughput struct {
	Current int64 `aws:"CurrentMiBps"`
	Target  int64 `aws:"TargetMiBps"`
}

func (v *violations) warmThroughput(n *int64) { v.number("warmThroughputMiBps", n, 0, math.MaxInt32) }

func (in *warmThroughputInput) check(v *violations) {
	v.required("warmThroughputMiBps", in.MiBps != nil)
	v.warmThroughput(in.MiBps)
	in.streamRef.check(v)
}

func (r *request) updateWarmThroughput(in *warmThroughputInput) (*warmThroughputOutput, error) {
	if !r.stream.attributes.OnDemand {
		return nil, errValidation.Say("Warm throughput is only for streams in ON_DEMAND mode.")
	}
	_, err := r.set(func(n *attributes) { n.WarmMiBps = in.MiBps })
	return &warmThroughputOutput{r.namesOf(r.stream), warmThroughput{*in.MiBps, *in.MiBps}}, err
}

type encryptionInput struct {
	streamRef
	Type  aws.Text `aws:"EncryptionType"`
	KeyID aws.Text `aws:"KeyId"`
}

func (in *encryptionInput) check(v *violations) {
	v.oneOf("encryptionType", in.Type, kms, unencrypted)
	v.required("keyId", in.KeyID != nil)
	v.length("keyId", in.KeyID, 1, maxKeyIDLen)
	in.streamRef.check(v)
}

// startEncryption only stores the key id, so that tools which set one work. Nothing is
// encrypted.
func (r *request) startEncryption(in *encryptionInput) (*nothing, error) {
	if string(in.Type) != kms {
		return nil, errArgument.Say("The EncryptionType must be KMS.")
	}
	if err := r.Tolerate("kinesis", aws.NoEncryption, errArgument.Say("Encryption is not supported.")); err != nil {
		return nil, err
	}
	return r.set(func(n *attributes) { n.KeyID = string(in.KeyID) })
}

func (r *request) stopEncryption(*encryptionInput) (*nothing, error) {
	return r.set(func(n *attributes) { n.KeyID = "" })
}

// reportedEncryption returns the EncryptionType of records, nil if they have none.
func (n *attributes) reportedEncryption() aws.Text {
	if n.KeyID == "" {
		return nil
	}
	return aws.Text(kms)
}

var shardMetrics = []string{
	"IncomingBytes", "IncomingRecords", "OutgoingBytes", "OutgoingRecords",
	"WriteProvisionedThroughputExceeded", "ReadProvisionedThroughputExceeded", "IteratorAgeMilliseconds",
}

type monitoringInput struct {
	streamRef
	Metrics []string `aws:"ShardLevelMetrics"`
}

type monitoringOutput struct {
	streamNames
	Current []string `aws:"CurrentShardLevelMetrics,,always"`
	Desired []string `aws:"DesiredShardLevelMetrics,,always"`
}

func (in *monitoringInput) check(v *violations) {
	v.count("shardLevelMetrics", len(in.Metrics), int64(len(shardMetrics)))
	for _, m := range in.Metrics {
		if m != allMetrics {
			v.oneOf("shardLevelMetrics", aws.Text(m), shardMetrics...)
		}
	}
	in.streamRef.check(v)
}

func (r *request) enableMonitoring(in *monitoringInput) (*monitoringOutput, error) {
	return r.monitor(in.Metrics, true)
}

func (r *request) disableMonitoring(in *monitoringInput) (*monitoringOutput, error) {
	return r.monitor(in.Metrics, false)
}

func (r *request) monitor(named []string, enable bool) (*monitoringOutput, error) {
	out := &monitoringOutput{streamNames: r.namesOf(r.stream)}
	_, err := r.set(func(n *attributes) {
		out.Current = n.Metrics
		out.Desired = slices.DeleteFunc(slices.Clone(shardMetrics), func(m string) bool {
			if slices.Contains(named, m) || slices.Contains(named, allMetrics) {
				return !enable
			}
			return !slices.Contains(n.Metrics, m)
		})
		n.Metrics = out.Desired
	})
	return out, err
}
