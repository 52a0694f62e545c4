package sns

// Limits of topics, as Amazon has them.
const (
	// A topic has at most maxTags tags, with keys of maxTagKey
	// and values of maxTagValue characters, and at most maxFilterPolicies subscriptions with a
	// filter policy. A FIFO topic has at most maxFIFOSubscriptions subscriptions.
	maxTags              = 50
	maxTagKey            = 128
	maxTagValue          = 256
	maxFilterPolicies    = 200
	maxFIFOSubscriptions = 100
	// maxDisplayName bounds a topic's display name in characters, and maxAccessPolicy its access
	// policy in bytes.
	maxDisplayName  = 100
	maxAccessPolicy = 30 << 10
)

// Limits of messages. All but the last are Amazon's.
const (
	// MaxNotification bounds a message that is published through SNS or wrapped in its envelope, in
	// bytes: the body, and the names, types and values of the attributes.
	MaxNotification = 256 << 10
	// maxSubject bounds a message's subject, in characters.
	maxSubject = 100
	// maxNotificationAttributes bounds a message's attributes, which readers compare pairwise.
	maxNotificationAttributes = 256
	// maxFederatedHeaders bounds the headers of a message for a federation link, in bytes. They must fit in one AMQP frame
	// of 128 KiB, together with those that each link adds.
	maxFederatedHeaders = 120 << 10
)
