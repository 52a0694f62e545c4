package shard

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/route"
)

func TestLogIndexAgainstModel(t *testing.T) {
	rng, v, model := rand.New(rand.NewPCG(1, 2)), newTopics(), map[record.TopicID]bool{}
	for step := range 20_000 {
		id := record.TopicID(1 + rng.IntN(3000))
		x := &Topic{Tenant: route.DefaultTenantName, Name: fmt.Sprint(id), ID: id, UUID: [16]byte{byte(id), byte(id >> 8)}}
		switch id % 5 {
		case 0:
			x.Definition = &route.Queue{}
		case 1:
			x.Tenant = "other"
		}
		if growing := step/5000%2 == 0; growing == (rng.IntN(20) > 0) {
			v.publish(x)
			if id%5 > 1 {
				model[id] = true
			}
		} else {
			v.Hide(x.UUID)
			delete(model, id)
		}
		if step%500 > 0 {
			continue
		}
		var got []record.TopicID
		for x := range v.LogsFrom("", id) {
			got = append(got, x.ID)
		}
		want := slices.DeleteFunc(slices.Sorted(maps.Keys(model)), func(o record.TopicID) bool { return o < id })
		if !slices.Equal(got, want) || v.CountLogs("") != len(model) {
			t.Fatalf("step %d: %d topics from %d on of %d, want %d of %d", step, len(got), id, v.CountLogs(""), len(want), len(model))
		}
	}
}
