package field

import "github.com/polylog-mq/polylog/internal/lib/amqpdata"

// Properties are a message's basic properties. The codec is in amqpdata, because the broker
// reads them too.
type Properties = amqpdata.Properties[Table]

// The flags of properties.
const (
	HasContentType     = amqpdata.HasContentType
	HasContentEncoding = amqpdata.HasContentEncoding
	HasHeaders         = amqpdata.HasHeaders
	HasDeliveryMode    = amqpdata.HasDeliveryMode
	HasPriority        = amqpdata.HasPriority
	HasCorrelationID   = amqpdata.HasCorrelationID
	HasReplyTo         = amqpdata.HasReplyTo
	HasExpiration      = amqpdata.HasExpiration
	HasMessageID       = amqpdata.HasMessageID
	HasTimestamp       = amqpdata.HasTimestamp
	HasType            = amqpdata.HasType
	HasUserID          = amqpdata.HasUserID
	HasAppID           = amqpdata.HasAppID
	HasClusterID       = amqpdata.HasClusterID
)
