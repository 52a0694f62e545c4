package sql

import (
	"github.com/polylog-mq/polylog/internal/sql/local"
	"github.com/polylog-mq/polylog/internal/sql/plan"
)

// currentRows returns what a pull query reads.
func (*running) currentRows(*plan.Source) (local.Topics, error) {
	return nil, errorf(Internal, nil, "pull queries are not implemented")
}
