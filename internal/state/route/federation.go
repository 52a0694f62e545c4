package route

// ReceivedFrom is the header that lists the servers a federated message came from,
// latest first, as tables with cluster name and vhost.
const ReceivedFrom = "x-received-from"

// Reach describes a federation downstream. A message is forwarded to it if it has made
// fewer than Hops hops and has not already passed through this Cluster and Tenant.
type Reach struct {
	Hops            int64
	Cluster, Tenant string
}

// Takes reports whether a message should be forwarded to the downstream. list is the name of
// the header that records the hops made so far, which is ReceivedFrom for messages.
func (r *Reach) Takes(headers Table, list string) bool {
	from, _ := headers.Lookup(list)
	hops := int64(0)
	for hop := range from.Elements() {
		hops++
		if hops >= r.Hops {
			return false
		}
		if t := Table(hop.Data); hop.Type == TypeTable && r.Cluster != "" && t.Text("cluster-name") == r.Cluster && t.Text("vhost") == r.Tenant {
			return false
		}
	}
	return true
}

// interpretReach reads the arguments that federation declares its exchanges with.
func (x *Exchange) interpretReach() error {
	v, ok := x.Arguments.Lookup(argHops)
	if !ok {
		return refuse(ErrInvalidArgument, "Argument %s missing", argHops)
	}
	hops, ok := v.Integer()
	if !ok {
		return refuse(ErrInvalidArgument, "Argument %s must be of type long", argHops)
	}
	x.reach = Reach{hops, x.Arguments.Text("x-downstream-name"), x.Arguments.Text("x-downstream-vhost")}
	return nil
}

const argHops = "x-max-hops"
