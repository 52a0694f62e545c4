package kafka

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/record"
)

const (
	ofTopic  = kmsg.ConfigResourceTypeTopic
	ofBroker = kmsg.ConfigResourceTypeBroker
	ofGroup  = kmsg.ConfigResourceTypeGroupConfig
)

// configure sets name=value, or deletes a name alone, and expects a code.
func (r *rig) configure(kind kmsg.ConfigResourceType, resource string, want int16, changes ...string) {
	r.t.Helper()
	res := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: resource}
	for _, change := range changes {
		name, value, set := strings.Cut(change, "=")
		c := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value}
		if !set {
			c.Op = kmsg.IncrementalAlterConfigOpDelete
		}
		res.Configs = append(res.Configs, c)
	}
	req := &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{res}}
	if got := r.ask(req).(*kmsg.IncrementalAlterConfigsResponse).Resources[0]; got.ErrorCode != want {
		r.t.Fatalf("%v of %q: code %d (%s), want %d", changes, resource, got.ErrorCode, orEmpty(got.ErrorMessage), want)
	}
}

// wantSetting expects a setting's value and source.
func (r *rig) wantSetting(kind kmsg.ConfigResourceType, resource, name, want string) {
	r.t.Helper()
	req := &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kind, ResourceName: resource, ConfigNames: []string{name}},
	}}
	got := ""
	if all := r.ask(req).(*kmsg.DescribeConfigsResponse).Resources[0].Configs; len(all) == 1 {
		got = fmt.Sprint(*all[0].Value, " ", all[0].Source)
	}
	if got != want {
		r.t.Errorf("%s of %q is %q, want %q", name, resource, got, want)
	}
}

func TestTopicsFollowTheBrokersDefaults(t *testing.T) {
	r := newRig(t)
	wantProduce := func(topic string, want int16) {
		t.Helper()
		large := batchOf(t, record.Template(record.None), now(), strings.Repeat("x", 2000))
		if got := r.produce(9, topic, [16]byte{}, large)[0].ErrorCode; got != want {
			t.Errorf("producing to %s: code %d, want %d", topic, got, want)
		}
	}
	r.topic("old", 1)
	r.topic("own", 1, metadata.Config{Name: "max.message.bytes", Value: "5000"})
	r.configure(ofBroker, "", errNone, "message.max.bytes=1000")
	r.topic("new", 1)
	for range 2 {
		wantProduce("old", errMessageTooLarge)
		wantProduce("new", errMessageTooLarge)
		wantProduce("own", errNone)
		r.wantSetting(ofTopic, "old", "max.message.bytes", "1000 DYNAMIC_DEFAULT_BROKER_CONFIG")
		r.restart()
	}
	r.configure(ofBroker, "1", errNone, "message.max.bytes=3000")
	wantProduce("old", errNone)
	r.wantSetting(ofBroker, "1", "message.max.bytes", "3000 DYNAMIC_BROKER_CONFIG")
	r.wantSetting(ofBroker, "", "message.max.bytes", "1000 DYNAMIC_DEFAULT_BROKER_CONFIG")
	r.configure(ofBroker, "1", errNone, "message.max.bytes")
	wantProduce("old", errMessageTooLarge)
	r.configure(ofBroker, "", errNone, "message.max.bytes")
	wantProduce("old", errNone)
	r.wantSetting(ofBroker, "", "message.max.bytes", "")
}

func TestRefusedSettingsChangeNothing(t *testing.T) {
	r := newRig(t)
	r.topic("t", 1, metadata.Config{Name: "min.compaction.lag.ms", Value: "5000"})
	r.configure(ofBroker, "7", errInvalidRequest, "log.retention.ms=1")
	for _, bad := range []string{"log.dirs=/x", "log.roll.ms=soon", "log.cleaner.max.compaction.lag.ms=10"} {
		r.configure(ofBroker, "", errInvalidConfig, "log.retention.ms=1", bad)
	}
	r.wantSetting(ofTopic, "t", "retention.ms", "604800000 DEFAULT_CONFIG")
	r.configure(ofGroup, "", errInvalidConfig, "consumer.session.timeout.ms=9000")
	r.configure(ofGroup, "g", errInvalidConfig, "consumer.session.timeout.ms=1")
}

func TestSettingsOfGroups(t *testing.T) {
	const name = "consumer.session.timeout.ms"
	r := newRig(t)
	r.wantSetting(ofGroup, "g", name, "45000 DEFAULT_CONFIG")
	r.configure(ofGroup, "g", errNone, name+"=9000")
	r.configure(ofBroker, "", errNone, "group."+name+"=20000")
	r.restart()
	r.wantSetting(ofGroup, "g", name, "9000 GROUP_CONFIG")
	own, other := r.broker.Metadata.GroupConfig("g").Int(name), r.broker.Metadata.GroupConfig("h").Int(name)
	if own != 9000 || other != 20000 {
		t.Errorf("in force are %d and %d", own, other)
	}
	listed := r.ask(&kmsg.ListConfigResourcesRequest{Version: 1, ResourceTypes: []int8{int8(ofGroup)}}).(*kmsg.ListConfigResourcesResponse)
	if all := listed.ConfigResources; len(all) != 1 || all[0].Name != "g" {
		t.Errorf("listed %+v", all)
	}
}
