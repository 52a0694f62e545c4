package fitness

// Verdict is a set of reasons for which a node is unfit in some way. The zero value means that it is fit.
type Verdict uint32

// The reasons. From MemoryAlarm on, their values are part of the status report (docs/format/member.md).
const (
	// Draining means that an operator or a shutdown has asked the node to lead nothing.
	Draining Verdict = 1 << iota
	// Starting means that the node does not serve clients yet.
	Starting
	// FullDisk means that the disk refuses records, and Starved that some replicas are behind because it did.
	FullDisk
	Starved
	// Damaged means that some files are not repaired yet, and Unreadable that some records in them cannot be read.
	Damaged
	Unreadable
	// StalledDisk means that a write has been pending for StallLimit.
	StalledDisk
	// SlowDisk means that the disk is steadily slower than the other nodes'.
	SlowDisk
	// PartialCut means that the node cannot reach a peer that other nodes reach.
	PartialCut
	// NoBucket means that the node cannot upload to the cluster's object storage.
	NoBucket
	// Loopback means that Kafka clients on other machines cannot reach the node.
	Loopback
	// Unsettled means that the node has restarted or been in trouble too recently to take its shards back.
	Unsettled
	// MemoryAlarm means that the node uses more than its limit. A limit of 0 % is a deliberate block, and no alarm.
	MemoryAlarm
	// RecentAlarm means that the node has a memory alarm, or would probably get one again if it led shards.
	RecentAlarm
	// Filling means that the node replaces another, and does not have that node's replicas yet.
	Filling
	// Flapping means that the node has lost contact with the majority repeatedly.
	Flapping
	// NoMajority means that the node has had no steady contact with a majority for too long.
	NoMajority
	// HungDisk means that the disk has completed no write for too long, while another node's disk works.
	HungDisk
	// Delayed means that a commit of a shard that the node leads has lately been pending for a second.
	Delayed
	// PoorLink means that the node's commits take far longer than the other nodes', that it keeps missing
	// different peers, or that it keeps losing the groups that are handed to it.
	PoorLink
	// Lagging means that a replica which the node's clients use is not in sync, and LeftBehind that this has
	// lasted too long while the other nodes keep up.
	Lagging
	LeftBehind
	// FreshAlarm means that the node has a memory alarm, or had one too recently to take over from another node's.
	FreshAlarm
	// CrashLoop means that the node's last processes have all crashed soon after their start.
	CrashLoop
)

const (
	// sheds has the reasons for which a node is unfit to serve.
	sheds      = NoMajority | HungDisk | LeftBehind
	unreliable = Flapping | PoorLink | CrashLoop
)

// Has reports whether the verdict has any of the given reasons.
func (v Verdict) Has(reasons Verdict) bool { return v&reasons != 0 }

// If returns the reasons if the condition holds, and otherwise none.
func (v Verdict) If(condition bool) Verdict {
	if condition {
		return v
	}
	return 0
}

// Rank scores how well suited a node is to lead; 0 means that it must not lead. A node with a low rank
// still leads the shards that no better node can.
func (v Verdict) Rank() int {
	switch {
	case v.Has(Draining | FullDisk | Unreadable | StalledDisk | HungDisk):
		return 0
	case v.Has(MemoryAlarm | FreshAlarm): // equal, so that an alarm which follows the load does not move it back at once
		return 1
	case v.Has(Starting | Filling | sheds):
		return 2
	case v.Has(PartialCut): // some clients cannot reach its shards now, while the next reasons are only a risk
		return 3
	case v.Has(unreliable | RecentAlarm):
		return 4
	case v.Has(NoBucket | SlowDisk):
		return 5
	case v.Has(Loopback):
		return 6
	}
	return 7
}

// LeadsWell reports whether the node is a good choice for a leader that must hand over in a hurry.
func (v Verdict) LeadsWell() bool { return v.Rank() > Starting.Rank() && !v.Has(unreliable|SlowDisk) }

// Unreliable returns the reasons that make a node come and go.
func (v Verdict) Unreliable() Verdict { return v & unreliable }

// Forwards reports whether a node with a memory alarm should pass its clients' writes on to the other nodes
// with data, instead of refusing them. If no node has room, publishers must wait for the consumers.
func (v Verdict) Forwards(peers []Peer) bool {
	for _, p := range peers {
		if v.Has(MemoryAlarm) && p.Verdict.Rank() > MemoryAlarm.Rank() {
			return true
		}
	}
	return false
}

// Serves reports whether the node may keep its clients. Otherwise it sheds them, and refuses new ones.
func (v Verdict) Serves() bool { return !v.Has(sheds) }

// Reads reports whether consumers may fetch from the node's replicas instead of the leaders'.
func (v Verdict) Reads() bool { return v.Rank() > 0 && v.Unready() == 0 && !v.Has(Starting|Starved) }

// Unready returns the reasons for which no new client should be sent to the node.
func (v Verdict) Unready() Verdict { return v & (sheds | Filling | Flapping) }

// reasons describes the reasons that an operator should see, the gravest first.
var reasons = [...]struct {
	reason     Verdict
	name, text string
}{
	{HungDisk, "hung-disk", "a hung disk"},
	{NoMajority, "no-majority", "no steady contact with a majority of its cluster"},
	{LeftBehind, "left-behind", "fallen behind the other nodes"},
	{Flapping, "flapping", "an unsteady link to the other nodes"},
	{CrashLoop, "crash-loop", "crashed repeatedly"},
	{Filling, "filling", "not copied the replicas of the node that it replaces yet"},
	{MemoryAlarm, "memory-alarm", "a memory alarm"},
	{FullDisk, "full-disk", "a full disk"},
	{StalledDisk, "stalled-disk", "a stalled disk"},
	{Unreadable, "unreadable", "records that it cannot read"},
	{RecentAlarm, "recent-alarm", "had a memory alarm lately"},
	{PoorLink, "poor-link", "a slow or lossy link to the other nodes"},
	{SlowDisk, "slow-disk", "a slow disk"},
	{PartialCut, "partial-cut", "no contact with a node that others reach"},
	{NoBucket, "no-bucket", "no access to the bucket"},
	{Draining, "draining", "been drained"},
}

// Names returns the reasons by the names that the API and the metrics use, the gravest first.
func (v Verdict) Names() []string {
	names := []string{}
	for _, r := range reasons {
		if v.Has(r.reason) {
			names = append(names, r.name)
		}
	}
	return names
}

// Predicate completes a sentence about the node with its gravest reason, such as "has a hung disk".
func (v Verdict) Predicate() string {
	for _, r := range reasons {
		if v.Has(r.reason) {
			return "has " + r.text
		}
	}
	return "is fit"
}

// String returns the gravest reason as a sentence for the node's own clients.
func (v Verdict) String() string { return "this node " + v.Predicate() }
