package access

// EntryPoint is the kind of interface at which a request arrives.
type EntryPoint uint8

// The entry points.
const (
	ViaClient     EntryPoint = iota // the protocols other than Kafka, SQL and jobs
	ViaKafka                        // Kafka's protocol, which also manages topics and groups
	ViaOperator                     // the console and /v1/
	ViaManagement                   // RabbitMQ's management API, which has the rights of an AMQP client
)

// MonitoringTag is the tag of users who may see the state of the cluster and of all tenants.
const MonitoringTag = "monitoring"

// Grant is what a principal's tags say about a request.
type Grant uint8

// The grants, weakest first.
const (
	NotGranted Grant = iota
	UnlessDenied
	DespiteDenials
)

// tagGrants lists what tags grant besides permissions and rules. At every entry point, administrators may also manage
// the cluster; see Snapshot.Authorize.
var tagGrants = [...]struct {
	via    EntryPoint
	holder func(*Snapshot, Principal) bool
	covers func(Action, Type) bool
	grant  Grant
}{
	{ViaOperator, managesCluster, func(Action, Type) bool { return true }, DespiteDenials},
	{ViaOperator, tagged(MonitoringTag), func(a Action, _ Type) bool { return a == Describe }, DespiteDenials},
	// An administrator can create any topic, so it may also do the rest of managing topics and groups.
	{ViaKafka, tagged(AdministratorTag), func(a Action, t Type) bool {
		return (t == Topic || t == Group) && a != Produce && a != Consume && a != Replay
	}, UnlessDenied},
}

// managesCluster includes the users whom a rule allows to alter the cluster.
func managesCluster(s *Snapshot, who Principal) bool {
	return s.Authorize(who, Admin, Resource{Type: Cluster}) == nil
}

func tagged(tag string) func(*Snapshot, Principal) bool {
	return func(s *Snapshot, who Principal) bool {
		u := s.User(who.Name)
		return u != nil && u.HasTag(tag) && s.isCurrent(who, u)
	}
}

// Granted returns the strongest grant that the principal's tags give for an action at its entry point.
func (s *Snapshot) Granted(who Principal, a Action, t Type) (strongest Grant) {
	for i := range tagGrants {
		if g := &tagGrants[i]; g.via == who.Via && g.grant > strongest && g.covers(a, t) && g.holder(s, who) {
			strongest = g.grant
		}
	}
	return strongest
}
