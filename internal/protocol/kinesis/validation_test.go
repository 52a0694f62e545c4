package kinesis

import "testing"

func TestShardCountOfAStreamOnDemand(t *testing.T) {
	c := newClient(t, 1)
	const onDemand = `"StreamName":"t","StreamModeDetails":{"StreamMode":"ON_DEMAND"}`
	c.want("CreateStream", onDemand+`,"ShardCount":2`, "ShardCount cannot be set")
	c.want("CreateStream", onDemand, "{}")
}
