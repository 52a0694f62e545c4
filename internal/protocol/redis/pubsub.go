package redis

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/pubsub"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/state/access"
)

const pubsubGroup = "pubsub"

// PUBLISH lacks the flag prompt, so a subscriber can read what its publisher has written before.
var pubsubCommands = []command{
	{name: "psubscribe", arity: -2, run: subscribe(pubsub.Pattern), flags: whileSubscribed, group: pubsubGroup, since: "2.0.0", summary: "Subscribes to the channels that match patterns and that the user may consume."},
	{name: "publish", arity: 3, run: publish(pubsub.Channel), onChannels: access.Produce, flags: fast, group: pubsubGroup, since: "2.0.0", summary: "Sends a message to the subscribers of a channel."},
	{name: "pubsub", arity: -2, group: pubsubGroup, since: "2.8.0", summary: "Describes the subscriptions of all nodes.", subs: []command{
		{name: "channels", arity: -2, run: listChannels(pubsub.Channel), group: pubsubGroup, since: "2.8.0", summary: "Lists the channels that have subscribers and that the user may consume."},
		{name: "numpat", arity: 2, run: countPatterns, group: pubsubGroup, since: "2.8.0", summary: "Counts the different patterns."},
		{name: "numsub", arity: -2, run: countSubscribers(pubsub.Channel), group: pubsubGroup, since: "2.8.0", summary: "Counts the subscribers of channels; 0 for those that the user may not describe."},
		{name: "shardchannels", arity: -2, run: listChannels(pubsub.ShardChannel), group: pubsubGroup, since: "7.0.0", summary: "Is PUBSUB CHANNELS for shard channels."},
		{name: "shardnumsub", arity: -2, run: countSubscribers(pubsub.ShardChannel), group: pubsubGroup, since: "7.0.0", summary: "Is PUBSUB NUMSUB for shard channels."},
	}},
	{name: "punsubscribe", arity: -1, run: unsubscribe(pubsub.Pattern), flags: whileSubscribed, group: pubsubGroup, since: "2.0.0", summary: "Unsubscribes from some patterns, or from all."},
	{name: "spublish", arity: 3, run: publish(pubsub.ShardChannel), onChannels: access.Produce, flags: fast, group: pubsubGroup, since: "7.0.0", summary: "Sends a message to the subscribers of a shard channel."},
	{name: "ssubscribe", arity: -2, run: subscribe(pubsub.ShardChannel), onChannels: access.Consume, flags: whileSubscribed, group: pubsubGroup, since: "7.0.0", summary: "Subscribes to shard channels."},
	{name: "subscribe", arity: -2, run: subscribe(pubsub.Channel), onChannels: access.Consume, flags: whileSubscribed, group: pubsubGroup, since: "2.0.0", summary: "Subscribes to channels."},
	{name: "sunsubscribe", arity: -1, run: unsubscribe(pubsub.ShardChannel), flags: whileSubscribed, group: pubsubGroup, since: "7.0.0", summary: "Unsubscribes from some shard channels, or from all."},
	{name: "unsubscribe", arity: -1, run: unsubscribe(pubsub.Channel), flags: whileSubscribed, group: pubsubGroup, since: "2.0.0", summary: "Unsubscribes from some channels, or from all."},
}

// pushNames holds the first element of each push, by the kind of subscription.
var pushNames = [...]struct{ subscribe, unsubscribe, message string }{
	pubsub.Channel:      {"subscribe", "unsubscribe", "message"},
	pubsub.Pattern:      {"psubscribe", "punsubscribe", "pmessage"},
	pubsub.ShardChannel: {"ssubscribe", "sunsubscribe", "smessage"},
}

// channelDenial returns why the client may not use the channels that a command names, "" if it may.
func (s *session) channelDenial(c *command, args [][]byte) string {
	channels := args[1:]
	if c.onChannels == access.Produce {
		channels = channels[:1]
	}
	for _, channel := range channels {
		if !s.mayOnChannel(c.onChannels, string(channel)) {
			s.noteDenial(c.onChannels, access.Topic, string(channel))
			return "NOPERM No permissions to access a channel"
		}
	}
	return ""
}

// mayOnChannel reports whether the client may perform an action on a channel. It audits nothing.
func (s *session) mayOnChannel(a access.Action, channel string) bool {
	return s.server.opts.Access.Authorize(s.principal, a, pubsub.Resource(s.tenant, channel)) == nil
}

// subscribedMode reports whether the client may send only commands with the flag whileSubscribed.
func (s *session) subscribedMode() bool {
	return s.pushes != nil && !s.Three && s.pushes.counts.Total() > 0
}

func publish(kind pubsub.Kind) func(*session, [][]byte) {
	return func(s *session, args [][]byte) {
		m := pubsub.Message{Tenant: s.tenant, Kind: kind, Channel: string(args[1]), Payload: args[2]}
		switch r, err := s.server.opts.Broker.PubSub.Publish(&m); {
		case s.failed(err):
		case r.Unconfirmed:
			s.published.unconfirmed = true
			s.leave(&s.published, r.Subscriptions)
		default:
			s.Int(int64(r.Subscriptions))
		}
	}
}

// published is the state of a pipeline's messages for other nodes, whose replies wait for one confirmation.
type published struct {
	unconfirmed bool
	err         error // of the latest confirmation
}

// fill implements filler for a message with n subscriptions.
func (p *published) fill(w *resp.Writer, n int) {
	if p.err != nil {
		w.Error("ERR it is not known whether all subscribers have received this: " + strings.ReplaceAll(p.err.Error(), "\n", " "))
		return
	}
	w.Int(int64(n))
}

// confirmMessages waits until this node could crash without an unnoticed loss of the pipeline's messages.
func (s *session) confirmMessages() {
	if s.published.unconfirmed {
		s.published = published{err: s.server.opts.Broker.PubSub.Confirm(s.aborted)}
	}
}

// onlyMessages reports whether the pipeline waits for its messages and for nothing else. The last gap shows that,
// because PUBLISH waits for all other gaps.
func (s *session) onlyMessages() bool {
	return len(s.gaps) > 0 && s.gaps[len(s.gaps)-1].by == filler(&s.published)
}

func toStrings(args [][]byte) []string {
	names := make([]string, len(args))
	for i, a := range args {
		names[i] = string(a)
	}
	return names
}

// A subscription waits subscribePatience for a majority, and checks for one every majorityPoll.
const (
	subscribePatience = 5 * time.Second
	majorityPoll      = 100 * time.Millisecond
)

func (c *command) subscribes() bool {
	return c.name == "subscribe" || c.name == "psubscribe" || c.name == "ssubscribe"
}

// awaitMajority repeats session.admit, which has returned err, while the cluster is unavailable.
func (s *session) awaitMajority(err error) error {
	clock := s.server.opts.Clock
	for began := clock.Mono(); errors.Is(err, broker.ErrUnavailable) && !s.over && clock.Mono()-began < subscribePatience; err = s.admit() {
		due := make(chan struct{})
		clock.AfterFunc(majorityPoll, func() { close(due) })
		select {
		case <-due:
		case <-s.aborted:
			return err
		}
	}
	return err
}

func subscribe(kind pubsub.Kind) func(*session, [][]byte) {
	return func(s *session, args [][]byte) {
		b := s.server.opts.Broker
		switch {
		case kind == pubsub.ShardChannel && s.multi.running:
			s.Error("ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client")
			return
		case s.principal.Name != "" && !b.Metadata.AccessSnapshot().IsCurrent(s.principal): // a pattern has passed no other check
			s.Error(refusal(s.principal, s.answering.full, false))
			s.over = true
			return
		case s.pushes == nil:
			s.pushes = s.peer.startPushes()
			s.about.set(func(a *about) { a.pushes = s.pushes })
		}
		changes, err := s.pushes.subscriber.Subscribe(kind, toStrings(args[1:]))
		if s.failed(err) {
			return
		}
		if s.failed(b.PubSub.Sync(s.aborted)) {
			s.over = true // clients subscribe again when they reconnect
			return
		}
		s.confirm(pushNames[kind].subscribe, kind, changes)
	}
}

func unsubscribe(kind pubsub.Kind) func(*session, [][]byte) {
	return func(s *session, args [][]byte) {
		var changes []pubsub.Change
		var counts pubsub.Counts
		if names := toStrings(args[1:]); s.pushes == nil {
			for _, name := range names {
				changes = append(changes, pubsub.Change{Name: name})
			}
		} else {
			changes, counts = s.pushes.subscriber.Unsubscribe(kind, names), s.pushes.counts
			s.unsubscribed()
		}
		s.confirm(pushNames[kind].unsubscribe, kind, changes)
		if len(changes) == 0 {
			s.Push(3)
			s.String(pushNames[kind].unsubscribe)
			s.Null()
			s.Int(reportedCount(kind, counts))
		}
	}
}

// unsubscribeAll ends all subscriptions without a confirmation.
func (s *session) unsubscribeAll() {
	if s.pushes != nil {
		s.pushes.subscriber.Close()
		s.unsubscribed()
		s.pushes.counts = pubsub.Counts{}
	}
}

// unsubscribed puts the last messages of ended subscriptions before the reply, and waits until
// other nodes no longer count those subscriptions.
func (s *session) unsubscribed() {
	s.takePushes()
	_ = s.server.opts.Broker.PubSub.Sync(s.aborted) // if it fails, a node counts too many for a while
}

// confirm writes a push for each change of the subscriptions.
func (s *session) confirm(what string, kind pubsub.Kind, changes []pubsub.Change) {
	s.confirmed = !s.multi.running
	for _, c := range changes {
		s.Push(3)
		s.String(what)
		s.String(c.Name)
		s.Int(reportedCount(kind, c.Counts))
		if s.pushes != nil {
			s.pushes.counts = c.Counts
		}
	}
}

// reportedCount returns the number in a confirmation. Shard channels are counted on their own.
func reportedCount(kind pubsub.Kind, c pubsub.Counts) int64 {
	if kind == pubsub.ShardChannel {
		return int64(c[kind])
	}
	return int64(c[pubsub.Channel] + c[pubsub.Pattern])
}

func listChannels(kind pubsub.Kind) func(*session, [][]byte) {
	return func(s *session, args [][]byte) {
		if len(args) > 3 {
			s.Error("ERR unknown subcommand or wrong number of arguments for '" + cut(args[1]) + "'. Try PUBSUB HELP.")
			return
		}
		text := []byte("*")
		if len(args) == 3 {
			text = args[2]
		}
		pattern, refused := compilePattern(text)
		if refused != "" {
			s.Error(refused)
			return
		}
		channels := slices.DeleteFunc(s.server.opts.Broker.PubSub.List(), func(c pubsub.Info) bool {
			return c.Tenant != s.tenant || c.Kind != kind || !pattern.Match(c.Name) || !s.mayOnChannel(access.Consume, c.Name)
		})
		s.Array(len(channels))
		for _, c := range channels {
			s.String(c.Name)
		}
	}
}

func countSubscribers(kind pubsub.Kind) func(*session, [][]byte) {
	return func(s *session, args [][]byte) {
		s.Array(2 * len(args[2:]))
		for _, arg := range args[2:] {
			channel, n := string(arg), 0
			if s.mayOnChannel(access.Describe, channel) {
				n = s.server.opts.Broker.PubSub.Subscribers(s.tenant, kind, channel)
			}
			s.String(channel)
			s.Int(int64(n))
		}
	}
}

func countPatterns(s *session, _ [][]byte) {
	s.Int(int64(s.server.opts.Broker.PubSub.Patterns(s.tenant)))
}

// infoChannels returns the lines of INFO about this node's subscriptions.
func infoChannels(s *session) string {
	stats := s.server.opts.Broker.PubSub.Stats()
	return fmt.Sprintf("pubsub_channels:%d\r\npubsub_patterns:%d\r\npubsubshard_channels:%d\r\nclient_output_buffer_limit_disconnections:%d\r\n",
		stats.Names[pubsub.Channel], stats.Names[pubsub.Pattern], stats.Names[pubsub.ShardChannel], stats.Dropped[pubsub.TooSlow])
}
