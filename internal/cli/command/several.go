package command

import (
	"fmt"
	"slices"
	"strings"
)

// CheckThenApply calls the function act once for each distinct name, but only after the function check
// has accepted all names: a typo in the last name must be found before the first object is
// deleted. If an action still fails, because something changed or a server went down, no
// further action runs and the error lists the remaining names.
func CheckThenApply(names []string, check, act func(name string) error) error {
	names = distinct(names)
	for _, name := range names {
		err := check(name)
		if err != nil && len(names) > 1 {
			return fmt.Errorf("%w; nothing was changed", err)
		}
		if err != nil {
			return err
		}
	}
	for i, name := range names {
		err := act(name)
		if rest := names[i+1:]; err != nil && len(rest) > 0 {
			return fmt.Errorf("%w; not processed: %s", err, strings.Join(rest, ", "))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// distinct returns the names without repetitions, in their order.
func distinct(names []string) []string {
	var once []string
	for _, name := range names {
		if !slices.Contains(once, name) {
			once = append(once, name)
		}
	}
	return once
}
