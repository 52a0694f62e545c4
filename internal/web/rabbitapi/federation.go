package rabbitapi

import (
	"cmp"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/federation"
	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
)

// federationLinkInfo is the status of a federation link. Its URIs have no credentials.
type federationLinkInfo struct {
	Node             string       `json:"node"`
	Exchange         string       `json:"exchange,omitempty"`
	UpstreamExchange string       `json:"upstream_exchange,omitempty"`
	Queue            string       `json:"queue,omitempty"`
	UpstreamQueue    string       `json:"upstream_queue,omitempty"`
	ConsumerTag      string       `json:"consumer_tag,omitempty"`
	Type             string       `json:"type"`
	Vhost            string       `json:"vhost"`
	Upstream         string       `json:"upstream"`
	ID               string       `json:"id"`
	Status           string       `json:"status"`
	Connection       string       `json:"local_connection,omitempty"`
	Channel          *channelInfo `json:"local_channel,omitempty"`
	URI              string       `json:"uri"`
	Timestamp        string       `json:"timestamp"` // of the last change of status
	Error            string       `json:"error,omitempty"`
	Forwarded        uint64       `json:"forwarded"` // a Polylog extension, as for shovels
}

func describeFederationLink(node string, s *federation.Status) federationLinkInfo {
	x := federationLinkInfo{
		Node: node, Type: "exchange", Vhost: s.Vhost, Upstream: s.Upstream, ID: s.ID, Status: string(s.State), URI: s.URI,
		Timestamp: s.Since.Format(time.DateTime), Error: cmp.Or(s.Reason, s.Warning), Forwarded: s.Moved,
	}
	if s.Queue {
		x.Type, x.Queue, x.UpstreamQueue, x.ConsumerTag = "queue", s.Name, s.Remote, s.Tag
	} else {
		x.Exchange, x.UpstreamExchange = s.Name, s.Remote
	}
	switch s.State {
	case link.Starting:
	case link.Running, link.Blocked:
		x.Status, x.Connection = string(link.Running), s.Connection
	case link.Terminated:
		x.Status = "error" // RabbitMQ's name for this state of a federation link
	}
	return x
}

// federationLinksOf returns the requested links that the user may see.
func (a *api) federationLinksOf(q *request, down bool) []federationLinkInfo {
	list := []federationLinkInfo{}
	links := a.node.Federation()
	if links == nil {
		return list
	}
	all := links.Status()                 // read first, so that each running link's connection is found
	channels := map[string]*channelInfo{} // by connection
	for _, c := range a.visible(q) {
		if open := a.describeChannels(q, &c); len(open) > 0 {
			channels[c.Name] = &open[0]
		}
	}
	vhost := q.r.PathValue("vhost")
	for _, s := range all {
		if (vhost == "" || s.Vhost == vhost) && (!down || s.State == link.Terminated) && q.maySee(s.Vhost) {
			x := describeFederationLink(rabbit.NodeName(q.broker), &s)
			x.Channel = channels[x.Connection]
			list = append(list, x)
		}
	}
	return list
}

func (a *api) federationLinks(q *request) {
	if _, ok := q.tenants(); ok {
		rows(q, a.federationLinksOf(q, false))
	}
}

func (a *api) federationLinksDown(q *request) {
	if _, ok := q.tenants(); ok {
		rows(q, a.federationLinksOf(q, true))
	}
}

func (a *api) restartFederationLink(q *request) {
	if _, ok := q.tenants(); !ok {
		return
	}
	links := a.node.Federation()
	if links == nil || !links.Restart(q.r.PathValue("vhost"), q.r.PathValue("id")) {
		q.notFound()
		return
	}
	q.done(false)
}
