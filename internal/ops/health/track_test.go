package health

import (
	"testing"
	"time"
)

// The messages of a burst have one age, which rises for as long as any of them waits.
func TestABurstThatDrainsIsCatchingUp(t *testing.T) {
	const burst = 100_000
	for perRound, want := range map[int64]Cause{1000: CatchingUp, 10: TooSlow, 0: Hung} {
		h, start := new(History), time.Unix(1e9, 0)
		var found []Finding
		for round := range int64(30) {
			done, age := round*perRound, time.Duration(round)*Interval
			r := Reader{
				Object:    Object{Kind: Group, Name: "g"},
				Waiting:   burst - done,
				Passed:    done,
				Progress:  done,
				Age:       age,
				Measured:  true,
				Consumers: 1,
			}
			found = Judge(&Observations{Complete: true, Readers: []Reader{r}}, h, nil, &Request{}, start.Add(age))
		}
		if len(found) != 1 || found[0].Cause != want {
			t.Errorf("%d messages in each round: %+v, want the cause %s", perRound, found, want)
		}
	}
}

func TestABlockedMessageGroupIsHung(t *testing.T) {
	for agePerRound, want := range map[time.Duration]Cause{Interval: Hung, Interval / 2: TooSlow} {
		h, start := new(History), time.Unix(1e9, 0)
		var found []Finding
		for round := range int64(60) {
			r := Reader{
				Object: Object{Kind: Queue, Name: "q.fifo"}, Grouped: true, Consumers: 1,
				Waiting: 1 + round, Passed: 2 * round, Progress: 2 * round, Age: time.Duration(round) * agePerRound, Measured: true,
			}
			found = Judge(&Observations{Complete: true, Readers: []Reader{r}}, h, nil, &Request{}, start.Add(time.Duration(round)*Interval))
		}
		if len(found) != 1 || found[0].Cause != want {
			t.Errorf("the age rises by %s in each round: %+v, want the cause %s", agePerRound, found, want)
		}
	}
}
