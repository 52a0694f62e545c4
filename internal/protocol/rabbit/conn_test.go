package rabbit

import (
	"testing"
)

func TestGiveWay(t *testing.T) {
	c := &conn{aborted: make(chan struct{})}
	asked := 0
	c.yieldToConsumers(func() bool { asked++; return asked < 3 })
	if asked != 3 {
		t.Errorf("it looked %d times at a queue that was behind twice", asked)
	}
	asked = 0
	c.yieldToConsumers(func() bool { asked++; return true })
	if asked != yieldSteps {
		t.Errorf("it looked %d times at a queue that stays behind", asked)
	}
	asked = 0
	close(c.aborted)
	c.yieldToConsumers(func() bool { asked++; return true })
	if asked >= yieldSteps {
		t.Error("it does not end with the connection")
	}
}
