package rabbitapi

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/ops/definitions"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
)

// connectionInfo is an open connection.
type connectionInfo struct {
	Name      string `json:"name"`
	Node      string `json:"node"`
	Vhost     string `json:"vhost"`
	User      string `json:"user"`
	Who       string `json:"user_who_performed_action"`
	Protocol  string `json:"protocol"`
	Mechanism string `json:"auth_mechanism"`
	Kind      string `json:"type"`
	State     string `json:"state"`
	PeerHost  string `json:"peer_host"`
	PeerPort  int    `json:"peer_port"`
	Host      string `json:"host"`
	Port      int    `json:"port"`
	tlsInfo
	Channels   int            `json:"channels"`
	ChannelMax uint16         `json:"channel_max"`
	FrameMax   uint32         `json:"frame_max"`
	Timeout    uint16         `json:"timeout"`
	Since      int64          `json:"connected_at"` // ms
	Properties map[string]any `json:"client_properties"`
	Given      any            `json:"user_provided_name,omitempty"`
	Container  string         `json:"container_id,omitempty"`
	ClientID   string         `json:"client_id,omitempty"`
	Received   int64          `json:"recv_oct"`
	ReceivedBy detail         `json:"recv_oct_details"`
	Reads      int64          `json:"recv_cnt"`
	Sent       int64          `json:"send_oct"`
	SentBy     detail         `json:"send_oct_details"`
	Writes     int64          `json:"send_cnt"`
	Pending    int64          `json:"send_pend"` // always 0: nothing is queued beyond the socket buffer
}

// tlsInfo describes a connection's TLS session.
type tlsInfo struct {
	SSL      bool    `json:"ssl"`
	Version  *string `json:"ssl_protocol"`
	Cipher   *string `json:"ssl_cipher"`
	Subject  *string `json:"peer_cert_subject"`
	Issuer   *string `json:"peer_cert_issuer"`
	Validity *string `json:"peer_cert_validity"`
}

func (t *tlsInfo) secure(by *rabbit.TLSInfo) {
	if by == nil {
		return
	}
	*t = tlsInfo{SSL: true, Version: &by.Version, Cipher: &by.Cipher}
	if by.Subject != "" {
		validity := by.From.UTC().Format(time.RFC3339) + " - " + by.Until.UTC().Format(time.RFC3339)
		t.Subject, t.Issuer, t.Validity = &by.Subject, &by.Issuer, &validity
	}
}

// peer identifies a connection inside the description of a channel or consumer.
type peer struct {
	Name     string `json:"name"`
	PeerHost string `json:"peer_host"`
	PeerPort int    `json:"peer_port"`
}

func hostPort(address string) (string, int) {
	host, port, _ := net.SplitHostPort(address) // a socket address is always valid
	n, _ := strconv.Atoi(port)
	return host, n
}

func (a *api) describeConnection(q *request, c *rabbit.ConnectionInfo) connectionInfo {
	info := connectionInfo{
		Name: c.Name, Node: c.Node, Vhost: c.Vhost, User: c.User, Who: c.User, Protocol: c.Protocol, Mechanism: c.Mechanism,
		Kind: "network", State: "running", Channels: len(c.Channels), ChannelMax: c.ChannelMax, FrameMax: c.FrameMax, Timeout: c.Heartbeat,
		Since: c.Since.UnixMilli(), Properties: definitions.ObjectOf(c.Properties), Container: c.ContainerID, ClientID: c.ClientID,
	}
	if c.ClientID != "" {
		info.Properties["client_id"] = c.ClientID
	}
	info.secure(c.TLS)
	past := a.rates.ofPeer(c.Name, trafficNumbers(c))
	info.Received, info.Reads, info.Sent, info.Writes = c.Traffic.Received, c.Traffic.Reads, c.Traffic.Sent, c.Traffic.Writes
	info.ReceivedBy, info.SentBy = past.detail(0, ageOf(q.r, dataRates)), past.detail(1, ageOf(q.r, dataRates))
	if c.Blocked {
		info.State = "blocked"
	}
	info.PeerHost, info.PeerPort = hostPort(c.Client)
	info.Host, info.Port = hostPort(c.Server)
	if c.Mechanism == client.Inside { // a shovel's connection, labelled as in RabbitMQ
		info.Kind, info.Protocol, info.User = "direct", "Direct 0-9-1", cmp.Or(c.User, "none")
	}
	if name, ok := info.Properties["connection_name"]; ok {
		info.Given = name
	}
	return info
}

// visible returns the connections that the user may see: all with a monitoring tag, otherwise
// the user's own. It filters by the vhost or user in the path.
func (a *api) visible(q *request) []rabbit.ConnectionInfo {
	u := q.broker.Metadata.User(q.user)
	all := u != nil && slices.ContainsFunc(tags[needMonitoring], u.HasTag)
	vhost, user := q.r.PathValue("vhost"), q.r.PathValue("user")
	return slices.DeleteFunc(a.open(q), func(c rabbit.ConnectionInfo) bool {
		return !all && c.User != q.user || vhost != "" && c.Vhost != vhost || user != "" && c.User != user
	})
}

func (a *api) connections(q *request) {
	all := []connectionInfo{}
	for _, c := range a.visible(q) {
		all = append(all, a.describeConnection(q, &c))
	}
	list(q, all, func(c *connectionInfo) string { return c.Name })
}

// theConnection returns the connection that the path names, or writes an error response and
// returns nil.
func (a *api) theConnection(q *request) *rabbit.ConnectionInfo {
	for _, c := range a.visible(q) {
		if c.Name == q.r.PathValue("name") {
			return &c
		}
	}
	q.noConnection(q.missing)
	return nil
}

// noConnection responds that a connection was not found. A request to close it gets no 404 while a node is missing,
// because its sender would conclude that the connection is gone.
func (q *request) noConnection(missing rpc.Missing) {
	if len(missing) == 0 || q.r.Method != http.MethodDelete {
		q.notFound()
		return
	}
	fail(q.w, http.StatusServiceUnavailable, "service_unavailable",
		"the connection was not found, but there is no answer from "+missing.String())
}

func (a *api) connection(q *request) {
	if c := a.theConnection(q); c != nil {
		q.answer(a.describeConnection(q, c))
	}
}

func (a *api) closeConnection(q *request) {
	c := a.theConnection(q)
	if c == nil {
		return
	}
	if found, missing := a.node.AMQP().CloseConnection(c.Name, q.reason()); !found {
		q.noConnection(missing)
		return
	}
	q.w.WriteHeader(http.StatusNoContent)
}

// reason returns the text sent to clients whose connections the request closes.
func (q *request) reason() string {
	if reason := q.r.Header.Get("X-Reason"); reason != "" {
		return reason
	}
	return "Closed via management plugin"
}

func (a *api) closeConnections(q *request) {
	for _, c := range a.visible(q) {
		a.node.AMQP().CloseConnection(c.Name, q.reason())
	}
	q.w.WriteHeader(http.StatusNoContent)
}

// channelInfo is an open channel.
type channelInfo struct {
	Name           string `json:"name"`
	Number         uint16 `json:"number"`
	Node           string `json:"node"`
	Vhost          string `json:"vhost"`
	User           string `json:"user"`
	State          string `json:"state"`
	Confirm        bool   `json:"confirm"`
	Transactional  bool   `json:"transactional"`
	Consumers      int    `json:"consumer_count"`
	Unacked        int    `json:"messages_unacknowledged"`
	Prefetch       int    `json:"prefetch_count"`
	GlobalPrefetch int    `json:"global_prefetch_count"`
	Connection     peer   `json:"connection_details"`

	Who             string         `json:"user_who_performed_action"`
	Unconfirmed     int            `json:"messages_unconfirmed"`
	Uncommitted     int            `json:"messages_uncommitted"`
	UncommittedAcks int            `json:"acks_uncommitted"`
	Stats           map[string]any `json:"message_stats"`
	*channelDetails
}

// channelDetails are included only when a single channel is requested. Messages are not counted
// per exchange or queue.
type channelDetails struct {
	Consumers  []consumerInfo `json:"consumer_details"`
	Publishes  []any          `json:"publishes"`
	Deliveries []any          `json:"deliveries"`
}

func channelName(c *rabbit.ConnectionInfo, number uint16) string {
	return fmt.Sprintf("%s (%d)", c.Name, number)
}

func (a *api) describeChannels(q *request, c *rabbit.ConnectionInfo) []channelInfo {
	list := []channelInfo{}
	host, port := hostPort(c.Client)
	for _, ch := range c.Channels {
		name, now := channelName(c, ch.Number), messageNumbers(ch.Counts)
		list = append(list, channelInfo{
			Name:            name,
			Number:          ch.Number,
			Node:            c.Node,
			Vhost:           c.Vhost,
			User:            c.User,
			State:           "running",
			Confirm:         ch.Confirms,
			Transactional:   ch.Tx,
			Consumers:       len(ch.Consumers),
			Unacked:         ch.Unacked,
			Prefetch:        ch.PerConsumer,
			GlobalPrefetch:  ch.Prefetch,
			Connection:      peer{c.Name, host, port},
			Who:             c.User,
			Unconfirmed:     ch.Unconfirmed,
			Uncommitted:     ch.Uncommitted,
			UncommittedAcks: ch.UncommittedAcks,
			Stats:           a.rates.ofPeer(name, now).stats(0, messageNames, now, ageOf(q.r, messageRates)),
		})
	}
	return list
}

func (a *api) channels(q *request) {
	all := []channelInfo{}
	for _, c := range a.visible(q) {
		all = append(all, a.describeChannels(q, &c)...)
	}
	list(q, all, func(c *channelInfo) string { return c.Name })
}

func (a *api) connectionChannels(q *request) {
	if c := a.theConnection(q); c != nil {
		rows(q, a.describeChannels(q, c))
	}
}

func (a *api) channel(q *request) {
	for _, c := range a.visible(q) {
		for i, ch := range a.describeChannels(q, &c) {
			if ch.Name == q.r.PathValue("name") {
				ch.channelDetails = &channelDetails{describeConsumers(q, &c, &c.Channels[i]), []any{}, []any{}}
				q.answer(ch)
				return
			}
		}
	}
	q.notFound()
}

// consumerInfo is a consumer.
type consumerInfo struct {
	Tag       string `json:"consumer_tag"`
	Exclusive bool   `json:"exclusive"`
	Ack       bool   `json:"ack_required"`
	Prefetch  int    `json:"prefetch_count"`
	Active    bool   `json:"active"`
	Status    string `json:"activity_status"`
	// Timeout is how long the consumer may leave a message unacknowledged, in ms.
	Timeout   int64          `json:"consumer_timeout"`
	Arguments map[string]any `json:"arguments"`
	Queue     struct {
		Name  string `json:"name"`
		Vhost string `json:"vhost"`
	} `json:"queue"`
	Channel struct {
		Connection string `json:"connection_name"`
		Channel    string `json:"name"`
		Number     uint16 `json:"number"`
		Node       string `json:"node"`
		PeerHost   string `json:"peer_host"`
		PeerPort   int    `json:"peer_port"`
		User       string `json:"user"`
	} `json:"channel_details"`
}

// allConsumers returns the consumers in vhosts.
func (a *api) allConsumers(q *request, vhosts []string) []consumerInfo {
	list := []consumerInfo{}
	for _, c := range a.open(q) {
		if !slices.Contains(vhosts, c.Vhost) {
			continue
		}
		for i := range c.Channels {
			list = append(list, describeConsumers(q, &c, &c.Channels[i])...)
		}
	}
	return list
}

func describeConsumers(q *request, c *rabbit.ConnectionInfo, ch *rabbit.ChannelInfo) []consumerInfo {
	list := []consumerInfo{}
	for _, one := range ch.Consumers {
		info := consumerInfo{
			Tag:       one.Tag,
			Exclusive: one.Exclusive,
			Ack:       !one.NoAck,
			Prefetch:  one.Prefetch,
			Active:    one.Active,
			Status:    "up",
			Arguments: definitions.ObjectOf(one.Arguments),
		}
		info.Queue.Name, info.Queue.Vhost = one.Queue, c.Vhost
		if on := q.broker.Queue(c.Vhost, one.Queue); on != nil {
			info.Timeout = on.ConsumerTimeout().Milliseconds()
			switch {
			case !one.Active:
				info.Status = "waiting"
			case on.Settings() != nil && on.Settings().SingleActive:
				info.Status = "single_active"
			}
		}
		info.Channel.Connection = c.Name
		info.Channel.PeerHost, info.Channel.PeerPort = hostPort(c.Client)
		info.Channel.Channel, info.Channel.Number = channelName(c, ch.Number), ch.Number
		info.Channel.Node, info.Channel.User = c.Node, c.User
		list = append(list, info)
	}
	return list
}

func (a *api) consumers(q *request) {
	if vhosts, ok := q.tenants(); ok {
		rows(q, a.allConsumers(q, vhosts))
	}
}
