package kafka

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// creation returns an ACL that allows ann to read a topic.
func creation(name string, change ...func(*kmsg.CreateACLsRequestCreation)) kmsg.CreateACLsRequestCreation {
	x := kmsg.NewCreateACLsRequestCreation()
	x.ResourceType, x.ResourcePatternType, x.ResourceName = kmsg.ACLResourceTypeTopic, kmsg.ACLResourcePatternTypeLiteral, name
	x.Principal, x.Host, x.Operation, x.PermissionType = "User:ann", "*", kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow
	for _, f := range change {
		f(&x)
	}
	return x
}

func (r *rig) createACLs(version int16, list ...kmsg.CreateACLsRequestCreation) (codes []int16) {
	r.t.Helper()
	req := kmsg.NewPtrCreateACLsRequest()
	req.Version, req.Creations = version, list
	for _, x := range r.ask(req).(*kmsg.CreateACLsResponse).Results {
		codes = append(codes, x.ErrorCode)
	}
	return codes
}

// everything returns a filter that matches every rule.
func everything(version int16) *kmsg.DescribeACLsRequest {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.Version, req.ResourceType, req.ResourcePatternType = version, kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	return req
}

func (r *rig) listACLs(req *kmsg.DescribeACLsRequest) (list []string) {
	r.t.Helper()
	for _, x := range r.ask(req).(*kmsg.DescribeACLsResponse).Resources {
		for _, a := range x.ACLs {
			list = append(list, fmt.Sprintf("%s %s %s %s %s %s %s",
				a.PermissionType, a.Principal, a.Operation, x.ResourceType, x.ResourcePatternType, x.ResourceName, a.Host))
		}
	}
	return list
}

func TestACLs(t *testing.T) {
	r := newRig(t)
	done := make(chan error, 1)
	r.broker.Metadata.DeleteUser(nil, "guest", func(err error) { done <- err })
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	prefixed := func(x *kmsg.CreateACLsRequestCreation) {
		x.ResourcePatternType, x.PermissionType, x.Host = kmsg.ACLResourcePatternTypePrefixed, kmsg.ACLPermissionTypeDeny, "::ffff:10.0.0.1"
	}
	bad := []func(*kmsg.CreateACLsRequestCreation){
		func(x *kmsg.CreateACLsRequestCreation) {
			x.Principal, x.PermissionType = "Group:ops", kmsg.ACLPermissionTypeDeny
		},
		func(x *kmsg.CreateACLsRequestCreation) {
			x.Host, x.PermissionType = "example.org", kmsg.ACLPermissionTypeDeny
		},
		func(x *kmsg.CreateACLsRequestCreation) { x.Principal = "ann" },
		func(x *kmsg.CreateACLsRequestCreation) { x.ResourceType = kmsg.ACLResourceTypeAny },
		func(x *kmsg.CreateACLsRequestCreation) { x.ResourcePatternType = kmsg.ACLResourcePatternTypeMatch },
		func(x *kmsg.CreateACLsRequestCreation) { x.ResourcePatternType = 100 },
		func(x *kmsg.CreateACLsRequestCreation) { x.Operation = kmsg.ACLOperationAny },
		func(x *kmsg.CreateACLsRequestCreation) { x.PermissionType = kmsg.ACLPermissionTypeAny },
	}
	for version := int16(1); version <= 3; version++ {
		codes := r.createACLs(version, creation("orders"), creation("log", prefixed), creation("regex:^a|b$"))
		if !slices.Equal(codes, []int16{0, 0, 0}) {
			t.Fatalf("v%d: %v", version, codes)
		}
		for i, f := range bad {
			if codes := r.createACLs(version, creation("x", f)); !slices.Equal(codes, []int16{errInvalidRequest}) {
				t.Errorf("v%d: bad one %d: %v", version, i, codes)
			}
		}
		want := []string{
			"ALLOW User:ann READ TOPIC LITERAL orders *",
			"DENY User:ann READ TOPIC PREFIXED log ::ffff:10.0.0.1",
			"ALLOW User:ann READ TOPIC LITERAL regex:^a|b$ *",
		}
		if got := r.listACLs(everything(version)); !slices.Equal(got, want) {
			t.Errorf("v%d: %q", version, got)
		}
		filter := everything(version)
		filter.ResourcePatternType, filter.ResourceName = kmsg.ACLResourcePatternTypeMatch, new("logs")
		if got := r.listACLs(filter); !slices.Equal(got, want[1:2]) {
			t.Errorf("v%d: for logs there are %q", version, got)
		}
		filter.ResourcePatternType, filter.ResourceName, filter.Principal = kmsg.ACLResourcePatternTypeLiteral, new("orders"), new("User:bob")
		if got := r.listACLs(filter); len(got) != 0 {
			t.Errorf("v%d: of bob there are %q", version, got)
		}
		r.deleteACLs(version, "orders", 1)
		r.deleteACLs(version, "", 2)
		if got := r.listACLs(everything(version)); len(got) != 0 {
			t.Errorf("v%d: after the end %q", version, got)
		}
	}
	unknown := everything(3)
	unknown.Operation = kmsg.ACLOperationUnknown
	if resp := r.ask(unknown).(*kmsg.DescribeACLsResponse); resp.ErrorCode != errInvalidRequest {
		t.Errorf("an unknown operation: %+v", resp)
	}
}

// Each ACL that Kafka stores can be found and deleted with the values that created it.
func TestImportedACLs(t *testing.T) {
	r := newRig(t)
	type acl = kmsg.CreateACLsRequestCreation
	r.createACLs(3, creation("ordinary", func(x *acl) { x.Host = "::1" }))
	for _, x := range []acl{
		creation("x", func(x *acl) { x.Host = "0:0:0:0:0:0:0:1" }),
		creation("x", func(x *acl) { x.Host = "example.org" }),
		creation("x", func(x *acl) { x.Principal = "Group:ops" }),
		creation("x", func(x *acl) { x.Principal = "User:Group:ops" }),
		creation("x", func(x *acl) { x.Operation = kmsg.ACLOperationIdempotentWrite }),
		creation("x", func(x *acl) { x.ResourceType, x.Operation = kmsg.ACLResourceTypeGroup, kmsg.ACLOperationWrite }),
		creation("x", func(x *acl) { x.ResourceType = kmsg.ACLResourceTypeDelegationToken }),
		creation("x", func(x *acl) { x.ResourceType, x.Operation = kmsg.ACLResourceTypeUser, kmsg.ACLOperationCreateTokens }),
		creation("regex:^x"),
	} {
		want := fmt.Sprintf("%s %s %s %s %s %s %s",
			x.PermissionType, x.Principal, x.Operation, x.ResourceType, x.ResourcePatternType, x.ResourceName, x.Host)
		codes := r.createACLs(3, x)
		find := &kmsg.DescribeACLsRequest{
			Version: 3, ResourceType: x.ResourceType, ResourceName: &x.ResourceName, ResourcePatternType: x.ResourcePatternType,
			Principal: &x.Principal, Host: &x.Host, Operation: x.Operation, PermissionType: x.PermissionType,
		}
		if got := r.listACLs(find); codes[0] != errNone || !slices.Equal(got, []string{want}) {
			t.Errorf("%s: code %d, found as %q", want, codes[0], got)
		}
		deleted := r.ask(&kmsg.DeleteACLsRequest{Version: 3, Filters: []kmsg.DeleteACLsRequestFilter{{
			ResourceType: x.ResourceType, ResourceName: &x.ResourceName, ResourcePatternType: x.ResourcePatternType,
			Principal: &x.Principal, Host: &x.Host, Operation: x.Operation, PermissionType: x.PermissionType,
		}}}).(*kmsg.DeleteACLsResponse).Results[0]
		if len(deleted.MatchingACLs) != 1 || len(r.broker.Metadata.OwnRules()) != 1 {
			t.Errorf("%s: deleted %+v, left %v", want, deleted, r.broker.Metadata.OwnRules())
		}
	}
	find := everything(3) // search by the long form: released versions stored the host in canonical form
	find.Host = new("0:0:0:0:0:0:0:1")
	if got := r.listACLs(find); len(got) != 1 {
		t.Errorf("another spelling finds %q", got)
	}
}

// kafka.allow-without-rules must not grant access to a Redis stream's topic if a rule matches
// the stream's key, which differs from the topic name.
func TestAllowWithoutRulesKnowsEveryName(t *testing.T) {
	b, done := newRig(t).broker, make(chan error, 1)
	b.CreateStream(nil, "", "acct:pay", func(_ *shard.Topic, _ bool, err error) { done <- err })
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	s := &Server{opts: Options{Broker: b, Access: b, AllowWithoutRules: true}}
	reads := func(who access.Principal) bool {
		return s.authorizeAs(who, access.Consume, access.Topic, "acct.pay") == nil
	}
	if !reads(access.Principal{Name: "ann"}) || reads(access.Principal{Name: "deleted", Stored: true}) {
		t.Error("without a rule, every valid login may read, and no other")
	}
	deny := access.Rule{
		Principal: "ann",
		Type:      access.Topic,
		Matching:  access.Literal,
		Name:      "acct:pay",
		Operation: access.OpAll,
		Deny:      true,
		Host:      access.Any,
	}
	b.Metadata.PutRules(nil, []access.Rule{deny}, func(err error) { done <- err })
	if err := <-done; err != nil || reads(access.Principal{Name: "ann"}) {
		t.Errorf("the denial does not hold (%v)", err)
	}
	guest := access.Principal{Name: access.GuestName}
	if n := testing.AllocsPerRun(100, func() { reads(guest) }); n != 0 {
		t.Errorf("resolving and allowing takes %v allocations", n)
	}
}

// deleteACLs deletes a topic's ACLs, "" for all, and checks their number.
func (r *rig) deleteACLs(version int16, name string, want int) {
	r.t.Helper()
	req, f := kmsg.NewPtrDeleteACLsRequest(), kmsg.NewDeleteACLsRequestFilter()
	f.ResourceType = kmsg.ACLResourceTypeAny
	f.ResourcePatternType = kmsg.ACLResourcePatternTypeAny
	f.Operation = kmsg.ACLOperationAny
	f.PermissionType = kmsg.ACLPermissionTypeAny
	if name != "" {
		f.ResourceName = &name
	}
	req.Version, req.Filters = version, append(req.Filters, f)
	if got := r.ask(req).(*kmsg.DeleteACLsResponse).Results[0]; got.ErrorCode != errNone || len(got.MatchingACLs) != want {
		r.t.Errorf("v%d: deleting those of %q: %+v", version, name, got)
	}
}

func TestScramCredentials(t *testing.T) {
	r := newRig(t)
	alter := func(change func(*kmsg.AlterUserSCRAMCredentialsRequest)) (codes []string) {
		t.Helper()
		req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
		change(req)
		for _, x := range r.ask(req).(*kmsg.AlterUserSCRAMCredentialsResponse).Results {
			codes = append(codes, fmt.Sprint(x.User, " ", x.ErrorCode))
		}
		return codes
	}
	put := func(user string, mechanism int8, iterations int32) kmsg.AlterUserSCRAMCredentialsRequestUpsertion {
		// The login tests cover the client's own hashing of the password.
		v, err := access.NewVerifier(access.Mechanism(mechanism), "secret", []byte("salt"), access.MinIterations)
		if err != nil {
			t.Fatal(err)
		}
		x := kmsg.NewAlterUserSCRAMCredentialsRequestUpsertion()
		x.Name, x.Mechanism, x.Iterations, x.Salt, x.SaltedPassword = user, mechanism, iterations, []byte("salt"), v.StoredKey
		return x
	}
	drop := func(user string, mechanism int8) kmsg.AlterUserSCRAMCredentialsRequestDeletion {
		x := kmsg.NewAlterUserSCRAMCredentialsRequestDeletion()
		x.Name, x.Mechanism = user, mechanism
		return x
	}
	describe := func(users ...string) (list []string) {
		t.Helper()
		req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
		for _, name := range users {
			u := kmsg.NewDescribeUserSCRAMCredentialsRequestUser()
			u.Name = name
			req.Users = append(req.Users, u)
		}
		for _, x := range r.ask(req).(*kmsg.DescribeUserSCRAMCredentialsResponse).Results {
			line := fmt.Sprint(x.User, " ", x.ErrorCode)
			for _, c := range x.CredentialInfos {
				line += fmt.Sprintf(" %d:%d", c.Mechanism, c.Iterations)
			}
			list = append(list, line)
		}
		return list
	}
	same := func(what string, got []string, want ...string) {
		t.Helper()
		if !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", what, got, want)
		}
	}
	same("made", alter(func(q *kmsg.AlterUserSCRAMCredentialsRequest) {
		q.Upsertions = append(q.Upsertions, put("ann", 1, 4096), put("ann", 2, 8192),
			put("bob", 1, 1), put("", 1, 4096), put("eve", 1, 4096), put("eve", 1, 4096))
		q.Deletions = append(q.Deletions, drop("nobody", 1), drop("max", 9))
	}), "nobody 91", "max 33", "ann 0", "bob 93", " 93", "eve 92")
	same("all", describe(), "ann 0 1:4096 2:8192")
	same("some", describe("ann", "guest", "eve", "eve"), "ann 0 1:4096 2:8192", "guest 91", "eve 92")
	same("deleted", alter(func(q *kmsg.AlterUserSCRAMCredentialsRequest) { q.Deletions = append(q.Deletions, drop("ann", 1)) }), "ann 0")
	same("the rest", describe("ann"), "ann 0 2:8192")
}
