package group

// Reply answers a command. Its byte slices are shared with the state, which never modifies
// them; the caller must not modify them either.
type Reply struct {
	// Waiting means that the Join or Sync has no answer yet; the answer will be reported in
	// Effects. The other fields are then unset.
	Waiting bool
	// Err is the command's error. Join, Sync and Heartbeat report their errors in their own
	// replies instead.
	Err       error
	Join      JoinReply
	Sync      SyncReply
	Heartbeat HeartbeatReply
	// Each has one error per member of a Leave, or per topic of a DeleteOffsets.
	Each []error
}

// JoinReply answers a Join.
type JoinReply struct {
	Err          error
	Generation   int32 // -1 on error
	ProtocolType string
	Protocol     string
	Leader       string
	// Member is the member's id; with ErrMemberIDRequired the one to join with.
	Member string
	// SkipAssignment tells a restarted static leader not to compute a new assignment (KIP-814).
	SkipAssignment bool
	// Members is the whole group with its subscriptions for Protocol; only the
	// leader gets it.
	Members []JoinMember
}

// JoinMember is a member as the leader sees it.
type JoinMember struct {
	Member, Instance string
	Metadata         []byte
}

// SyncReply answers a Sync.
type SyncReply struct {
	Err          error
	ProtocolType string
	Protocol     string
	Assignment   []byte
}

// Effects collects the answers to waiting requests, in a fixed order.
type Effects struct {
	Joined []Joined
	Synced []Synced
}

// Joined answers the waiting join of a member.
type Joined struct {
	Group, Member string
	Reply         JoinReply
}

// Synced answers the waiting sync of a member.
type Synced struct {
	Group, Member string
	Reply         SyncReply
}

// Reset empties the collection for its next use.
func (e *Effects) Reset() {
	clear(e.Joined)
	clear(e.Synced)
	e.Joined, e.Synced = e.Joined[:0], e.Synced[:0]
}
