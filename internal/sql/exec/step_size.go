package exec

import (
	"errors"
	"fmt"
	"math"
)

// ErrStepTooLarge is the error of a task whose work cannot be divided into steps that fit Config.Memory.
var ErrStepTooLarge = errors.New("one step of the query needs too much memory")

// stepSize measures the state and the output that the current step has written, in bytes.
type stepSize struct {
	bytes int
	// At enough an operator ends the step. Above most the step fails.
	enough, most int
}

func newStepSize(memory int) stepSize {
	if memory == 0 {
		return stepSize{enough: stepOutputBytes, most: math.MaxInt}
	}
	return stepSize{enough: min(memory/stepsInMemory+1, stepOutputBytes), most: max(memory, leastStepLimit)}
}

// stepOverflow is the panic that abandons a step. State is written from deep inside the operators' loops,
// which have no errors, and a task is discarded after an error anyway.
type stepOverflow struct{}

func (s *stepSize) add(bytes int) {
	s.bytes += bytes
	if s.bytes > s.most {
		panic(stepOverflow{})
	}
}

// boundedWork is work, but fails as soon as the step is too large.
func (t *Task) boundedWork() (more bool, err error) {
	size := &t.c.stepSize
	defer func() {
		if size.bytes > size.most {
			_ = recover() // add has panicked
			err = fmt.Errorf("%w: its results and changed state exceed %d MiB; select fewer or smaller values", ErrStepTooLarge, size.most>>20)
		}
		size.bytes = 0
	}()
	return t.work()
}
