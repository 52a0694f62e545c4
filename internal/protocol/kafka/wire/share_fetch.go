package wire

// ShareFetchResponse writes a ShareFetch response, versions 1 and 2, without copying the
// records. Call Begin; then, for each topic, call Topic, Partition for each of its partitions,
// and EndTopic; then call End.
type ShareFetchResponse struct{}

// SharedPartition is the answer for one partition.
type SharedPartition struct {
	Partition           int32
	Code, AckCode       int16
	Message, AckMessage string // empty is null
	Leader              Leader
	// Records are whole batches, of Size bytes together.
	Records  [][]byte
	Size     int
	Acquired []AcquiredRecords
}

// AcquiredRecords are the offsets from First to Last.
type AcquiredRecords struct {
	First, Last   int64
	DeliveryCount int16
}

// Begin writes what comes before the topics, for a request that is not refused as a whole.
func (ShareFetchResponse) Begin(out *Output, throttleMillis, lockMillis int32, topics int) {
	b := appendNullable(appendInt16(appendInt32(out.B, throttleMillis), 0), "", true)
	out.B = appendCount(appendInt32(b, lockMillis), topics, true)
}

// Topic begins a topic.
func (ShareFetchResponse) Topic(out *Output, id [16]byte, partitions int) {
	out.B = appendCount(append(out.B, id[:]...), partitions, true)
}

// Partition writes the answer for one partition.
func (ShareFetchResponse) Partition(out *Output, a *SharedPartition) {
	b := appendInt32(out.B, a.Partition)
	b = appendNullable(appendInt16(b, a.Code), a.Message, true)
	b = appendNullable(appendInt16(b, a.AckCode), a.AckMessage, true)
	b = append(appendInt32(appendInt32(b, a.Leader.Node), a.Leader.Epoch), 0)
	out.B = appendCount(b, a.Size, true)
	for _, r := range a.Records {
		out.Splice(r)
	}
	b = appendCount(out.B, len(a.Acquired), true)
	for _, r := range a.Acquired {
		b = append(appendInt16(appendInt64(appendInt64(b, r.First), r.Last), r.DeliveryCount), 0)
	}
	out.B = append(b, 0)
}

// EndTopic ends a topic.
func (ShareFetchResponse) EndTopic(out *Output) { out.B = append(out.B, 0) }

// End writes the end of the response: the nodes named in leader hints.
func (ShareFetchResponse) End(out *Output, nodes []Endpoint) {
	out.B = append(appendNodes(out.B, nodes), 0)
}
