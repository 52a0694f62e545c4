package broker

import "github.com/polylog-mq/polylog/internal/broker/items"

// ItemIndex describes a way to find items by a part of their value; see FindItems.
type ItemIndex = items.Index
