package replica

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// headerPage is the key of a base's last page if the base's last entry has an extended header,
// which is that page's value. No state machine uses the key.
const headerPage = "\xffT"

// BaseTime is the time of the last entry in a base.
type BaseTime struct{ header header }

// NewBaseTime returns the time of a base with the given BaseReader.Time. The caller then passes
// each of the base's pages to TakePage.
func NewBaseTime(t record.LogTime) BaseTime { return BaseTime{header{stamp: t}} }

// TakePage reports whether a page describes the time, and so is no part of the group's state.
func (t *BaseTime) TakePage(key, value []byte) (taken bool, err error) {
	if string(key) != headerPage {
		return false, nil
	}
	if fault.On(fault.RestoreForgetsOffset) {
		return true, nil
	}
	if t.header, _, err = parseEntry(value); err != nil {
		return true, fmt.Errorf("decoding the time of a base: %w", err)
	}
	return true, nil
}
