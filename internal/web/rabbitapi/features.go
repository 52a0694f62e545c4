package rabbitapi

import (
	"net/http"
	"slices"
)

// feature is a feature flag, as RabbitMQ lists them.
type feature struct {
	Name       string `json:"name"`
	Desc       string `json:"desc"`
	DocURL     string `json:"doc_url"`
	State      string `json:"state"`
	Stability  string `json:"stability"`
	ProvidedBy string `json:"provided_by"`
}

// The states of feature flags. Supported features are always enabled.
const (
	isHere  = "enabled"
	notHere = "unavailable"
)

// features are the flags of RabbitMQ 3.13 without extra plugins, sorted by name. Tools use them
// to detect features.
var features = []feature{
	flagged("classic_mirrored_queue_version", "Versions of classic queues' storage when they are mirrored", notHere),
	flagged("classic_queue_type_delivery_support", "Deliveries of classic queues between servers of two versions", isHere),
	flagged("detailed_queues_endpoint", "/api/queues/detailed", isHere),
	flagged("direct_exchange_routing_v2", "Direct exchanges route by an index", isHere),
	flagged("drop_unroutable_metric", "Unroutable messages that are dropped are counted", isHere),
	flagged("empty_basic_get_metric", "basic.get of an empty queue is counted", isHere),
	flagged("feature_flags_v2", "Feature flags are known to the whole cluster", isHere),
	flagged("implicit_default_bindings", "The default exchange has no stored bindings", isHere),
	flagged("khepri_db", "RabbitMQ's own store of definitions over Raft", notHere),
	flagged("listener_records_in_ets", "Listeners are kept in memory", isHere),
	flagged("maintenance_mode_status", "A node can be drained for maintenance", notHere),
	flagged("message_containers", "Messages are converted between protocols", isHere),
	flagged("message_containers_deaths_v2", "Cycles of dead letters are found", isHere),
	flagged("quorum_queue", "Queues of the type quorum", isHere),
	flagged("quorum_queue_non_voters", "New members of a quorum queue have no vote at first", notHere),
	flagged("restart_streams", "A stream's leader can be moved", notHere),
	flagged("stream_filtering", "Consumers of streams can have messages filtered", isHere),
	flagged("stream_queue", "Queues of the type stream", isHere),
	flagged("stream_sac_coordinator_unblock_group", "Single active consumers of super streams", notHere),
	flagged("stream_single_active_consumer", "Single active consumers of streams", notHere),
	flagged("stream_update_config_command", "Policies change streams that exist", isHere),
	flagged("tracking_records_in_ets", "Connections are tracked in memory", isHere),
	flagged("user_limits", "Limits on connections and channels of a user", isHere),
	flagged("virtual_host_metadata", "Virtual hosts have a description and tags", isHere),
}

func flagged(name, desc, state string) feature {
	return feature{Name: name, Desc: desc, State: state, Stability: "stable", ProvidedBy: "polylog"}
}

func (a *api) featureFlags(q *request) { rows(q, features) }

// enableFeature changes nothing: supported features are already enabled, and the others get
// RabbitMQ's error "unsupported".
func (a *api) enableFeature(q *request) {
	name := q.r.PathValue("name")
	i := slices.IndexFunc(features, func(f feature) bool { return f.Name == name })
	switch {
	case name == "all" || i >= 0 && features[i].State == isHere:
		q.done(false)
	case i >= 0:
		fail(q.w, http.StatusBadRequest, "bad_request", "unsupported")
	default:
		q.notFound()
	}
}

// deprecated is a feature that RabbitMQ has deprecated.
type deprecated struct {
	Name       string `json:"name"`
	Desc       string `json:"desc"`
	Phase      string `json:"deprecation_phase"`
	DocURL     string `json:"doc_url"`
	ProvidedBy string `json:"provided_by"`
}

// deprecatedFeatures lists the deprecated RabbitMQ features that Polylog supports.
var deprecatedFeatures = []deprecated{
	{"global_qos", "basic.qos with global set is one limit for a channel", "permitted_by_default", "", "polylog"},
	{"transient_nonexcl_queues", "Queues that end with the server without being exclusive", "permitted_by_default", "", "polylog"},
}

func (a *api) deprecatedFeatures(q *request) { rows(q, deprecatedFeatures) }
