// Package group is the state machine of consumer groups: membership, generations, rebalances
// and committed offsets. It covers Kafka's classic group protocol (with KIP-345 static members,
// KIP-394 member ids, KIP-814 skipped assignments and the commits that KIP-429 cooperative
// rebalancing needs), the consumer protocol of KIP-848, and the membership of share groups.
//
// It is pure: a [State] takes a [Command] and the log time, and returns a [Reply] and
// [Effects]. The same commands at the same times produce the same state on every replica of a
// shard. Nothing is random: member ids and all other generated values are part of the commands.
//
// # What is logged and what is not
//
// Joining, syncing, leaving, committing, deleting and expiring are commands. Heartbeats are
// not: the shard's leader keeps them as soft state, and proposes an [Expire] when a member's
// session times out. The command names the member's last logged activity known to the leader
// ([Session].Seen); if the member has rejoined since, the command does nothing. After a leader
// change every rebalance timeout restarts ([State.Begin]), and the new leader gives every
// member a full session.
//
// The deadlines of rebalances, reserved member ids and committed offsets are part of the state.
// [State.NextDeadline] returns the nearest one, and [State.Tick] processes those that have
// passed.
//
// # Groups that the server assigns
//
// In a [Consumer] or [Share] group a member sends only a [Heartbeat], which is logged only if
// it changes something ([State.Peek]). A change of members or subscriptions raises the group's
// epoch. The leader then takes a [Plan], runs the assignor, and logs the result as an [Assign].
// Members move to that target one by one (reconcile.go); migrate.go converts live groups
// between Classic and Consumer.
//
// # Waiting
//
// A join or a sync may have to wait for other members. Its reply then has Reply.Waiting set,
// and an effect for that group and member answers it later, exactly once, unless the state is
// replaced. The caller stores the waiting request under (group, member). A second request from
// the same member replaces the first, which the caller must answer itself with
// [ErrRebalanceInProgress].
//
// # Offsets
//
// A committed offset belongs to (topic id, partition number). Topic ids are never reused, so a
// recreated topic starts without commits. The old commits are deleted when the shard's leader
// proposes [Forget]. After the recovery of a partition's shard, the leader proposes [Rewind].
// When a commit replaces an offset whose records were deleted, the leader proposes [Missed].
// When consumers come to a topic, it proposes [Track].
//
// A share group's offsets are in other shards. While they are changed, a [Hold] keeps the group empty.
package group
