package dynamodb

import (
	"fmt"
	"math"
	"runtime"
	"sync"
	"testing"
)

const (
	ownerIndex = `,"AttributeDefinitions":[{"AttributeName":"o","AttributeType":"S"}],"GlobalSecondaryIndexUpdates":[{"Create":
		{"IndexName":"owners","KeySchema":[{"AttributeName":"o","KeyType":"HASH"}],"Projection":{"ProjectionType":"KEYS_ONLY"}}}]`
	ofOwnerW = `,"IndexName":"owners","KeyConditionExpression":"o = :o","ExpressionAttributeValues":{":o":{"S":"w"}}`
	ofKeyA   = `,"KeyConditions":{"k":{"ComparisonOperator":"EQ","AttributeValueList":[{"S":"a"}]}}`
)

func TestQueryFollowsWrites(t *testing.T) {
	c := newClient(t)
	const sorted = `,"KeySchema":[{"AttributeName":"k","KeyType":"HASH"},{"AttributeName":"i","KeyType":"RANGE"}],
		"AttributeDefinitions":[{"AttributeName":"k","AttributeType":"S"},{"AttributeName":"i","AttributeType":"N"}]`
	const values = `,"ExpressionAttributeNames":{"#k":"k"},"ExpressionAttributeValues":{":k":{"S":"a"},":i":{"N":"9"}}`
	for _, step := range [][3]string{
		{"DeleteTable", "", deleting},
		{"CreateTable", sorted, active},
		{"UpdateTable", ownerIndex, active},
		{"Query", ofOwnerW, `"Count":0`},
		{"PutItem", `,"Item":{"k":{"S":"a"},"i":{"N":"10"},"o":{"S":"w"}}`, "{}"},
		{"Query", ofOwnerW, `"Count":1`},
		{"PutItem", `,"Item":{"k":{"S":"a"},"i":{"N":"9"}}`, "{}"},
		{"PutItem", `,"Item":{"k":{"S":"b"},"i":{"N":"9"},"o":{"S":"w"}}`, "{}"},
		{"Query", ofOwnerW, `"Count":2`},
		{"Query", ofKeyA, `[{"i":{"N":"9"},"k":{"S":"a"}},{"i":{"N":"10"},"k":{"S":"a"},"o":{"S":"w"}}]`},
		{"Query", ofKeyA + `,"QueryFilter":{"o":{"ComparisonOperator":"NULL"}}`, `"Count":1,"ScannedCount":2`},
		{"Query", `,"KeyConditionExpression":"i > :i AND (:k = #k)"` + values, `"Count":1`},
		{"Query", `,"KeyConditionExpression":"i = :i OR k = :k"` + values, "missed key schema element: k"},
		{"Query", `,"KeyConditionExpression":"k > :k"` + values, "missed key schema element: k"},
		{"PutItem", `,"Item":{"k":{"S":"a"},"i":{"N":"10"},"o":{"S":"v"}}`, "{}"},
		{"Query", ofOwnerW, `[{"i":{"N":"9"},"k":{"S":"b"},"o":{"S":"w"}}]`},
		{"DeleteItem", `,"Key":{"k":{"S":"b"},"i":{"N":"9"}}`, "{}"},
		{"Query", ofOwnerW, `"Count":0`},
		{"DescribeTable", "", `"ItemCount":2,"TableSizeBytes":73`},
	} {
		c.want(step[0], step[1], step[2])
	}
}

// The test measures cost as allocated memory, which does not depend on the machine's load.
func TestCostDoesNotGrowWithTheTable(t *testing.T) {
	c := newClient(t)
	c.want("UpdateTable", ownerIndex, active)
	c.want("PutItem", `,"Item":{"k":{"S":"a"},"o":{"S":"w"}}`, "{}")
	requests := [][3]string{{"Query", ofKeyA, `"Count":1`}, {"Query", ofOwnerW, `"Count":1`}, {"DescribeTable", "", active}}
	measure := func() (costs []uint64) {
		for _, r := range requests {
			costs = append(costs, leastAllocated(func() { c.want(r[0], r[1], r[2]) }))
		}
		return costs
	}
	small := measure()
	var writers sync.WaitGroup
	for w := range 100 {
		writers.Go(func() {
			for i := range 20 {
				c.ask("PutItem", fmt.Sprintf(`,"Item":{"k":{"S":"%d-%d"},"o":{"S":"%d"}}`, w, i, w))
			}
		})
	}
	writers.Wait()
	c.want("DescribeTable", "", `"ItemCount":2001`)
	for i, large := range measure() {
		if large > 2*small[i] {
			t.Errorf("%s %s allocates %d bytes with one row, and %d with 2,001", requests[i][0], requests[i][1], small[i], large)
		}
	}
}

// leastAllocated returns the fewest bytes that one of several calls of fn allocated.
func leastAllocated(fn func()) uint64 {
	least := uint64(math.MaxUint64)
	var before, after runtime.MemStats
	for range 20 {
		runtime.ReadMemStats(&before)
		fn()
		runtime.ReadMemStats(&after)
		least = min(least, after.TotalAlloc-before.TotalAlloc)
	}
	return least
}
