package function

import (
	"encoding/hex"
	"math"
	"testing"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// These states are stored in changelogs, so they must never change. TestStoredStates has those of legacy plans.
func TestStatesThatDependOnTheSemantics(t *testing.T) {
	const zero, one, two = "0000000000000000", "0100000000000000", "0200000000000000"
	const low, twoTo63 = "feffffffffffffff", "000000000000e043"
	for _, c := range []struct {
		name   string
		args   int
		legacy bool
		want   string
	}{
		{"SUM", 1, true, low},
		{"SUM", 1, false, low + one},
		{"AVG", 1, true, two + low},
		{"AVG", 1, false, two + low + one},
		{"CORRELATION", 2, false, "0000000000000040" + zero + zero + zero + zero + zero + twoTo63 + twoTo63},
	} {
		g, err := ResolveAggregate(c.name, []Arg{{Type: types.BigIntType}, {Type: types.BigIntType}}[:c.args])
		var state []byte
		for i := 0; i < 2 && err == nil; i++ {
			state, err = g.Add(&Context{Legacy: c.legacy}, state, []types.Value{{Int: math.MaxInt64}, {Int: math.MaxInt64}}[:c.args])
		}
		if got := hex.EncodeToString(state); err != nil || got != c.want {
			t.Errorf("%+v: got %s, error %v", c, got, err)
		}
	}
}
