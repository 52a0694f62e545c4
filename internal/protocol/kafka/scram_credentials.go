package kafka

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// DescribeUserScramCredentials, key 50, version 0, and AlterUserScramCredentials, key 51,
// version 0.
//
// These list users' SCRAM mechanisms and change their passwords. Setting a credential
// for an unknown user creates the user, with no rights. The password is valid for every
// protocol, and replaces one that was set in another way. Deleting the last credential leaves
// the user with its rights and without a password.

func describeScramCredentials(c *call, req *kmsg.DescribeUserSCRAMCredentialsRequest) {
	resp := kmsg.NewPtrDescribeUserSCRAMCredentialsResponse()
	if !c.allows(access.Describe, access.Cluster, "") {
		resp.ErrorCode = errClusterAuthorizationFailed
		c.reply(resp)
		return
	}
	b := c.server.opts.Broker
	if len(req.Users) == 0 {
		for _, u := range b.Metadata.Users() {
			if len(u.Verifiers) > 0 {
				resp.Results = append(resp.Results, credentialsOf(u))
			}
		}
	}
	asked := map[string]int{}
	for _, u := range req.Users {
		asked[u.Name]++
	}
	for _, u := range req.Users {
		times := asked[u.Name]
		if times == 0 {
			continue // this user is already in the response
		}
		delete(asked, u.Name)
		result := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
		known := b.Metadata.User(u.Name)
		switch {
		case times > 1:
			text := "the request names the user more than once"
			result.ErrorCode, result.ErrorMessage = errDuplicateResource, &text
		case known == nil || len(known.Verifiers) == 0:
			text := "no credential for SCRAM is known of the user"
			result.ErrorCode, result.ErrorMessage = errResourceNotFound, &text
		default:
			result = credentialsOf(known)
		}
		result.User = u.Name
		resp.Results = append(resp.Results, result)
	}
	c.reply(resp)
}

func credentialsOf(u *metadata.User) kmsg.DescribeUserSCRAMCredentialsResponseResult {
	result := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
	result.User = u.Name
	for _, v := range u.Verifiers {
		info := kmsg.NewDescribeUserSCRAMCredentialsResponseResultCredentialInfo()
		info.Mechanism, info.Iterations = int8(v.Mechanism), int32(v.Iterations)
		result.CredentialInfos = append(result.CredentialInfos, info)
	}
	return result
}

// credentialChange is the requested change for one user and mechanism.
type credentialChange struct {
	user      string
	mechanism access.Mechanism
	put       *access.Verifier // nil: to delete it
	err       error
	code      int16 // overrides the default code for err
}

// check rejects an invalid change.
func (x *credentialChange) check() {
	switch {
	case x.user == "":
		x.code, x.err = errUnacceptableCredential, fmt.Errorf("%w: the name is empty", broker.ErrInvalidUser)
	case x.mechanism != access.ScramSHA256 && x.mechanism != access.ScramSHA512:
		x.code, x.err = errUnsupportedSASLMechanism, fmt.Errorf("%w: unknown SCRAM mechanism", broker.ErrInvalidUser)
	}
}

func alterScramCredentials(c *call, req *kmsg.AlterUserSCRAMCredentialsRequest) {
	allowed := c.allows(access.Admin, access.Cluster, "")
	var changes []*credentialChange
	for _, d := range req.Deletions {
		changes = append(changes, &credentialChange{user: d.Name, mechanism: access.Mechanism(d.Mechanism)})
	}
	for _, u := range req.Upsertions {
		x := &credentialChange{user: u.Name, mechanism: access.Mechanism(u.Mechanism), put: &access.Verifier{}}
		x.check()
		if x.err == nil {
			*x.put = access.SaltedVerifier(x.mechanism, u.SaltedPassword, append([]byte(nil), u.Salt...), int(u.Iterations))
		}
		changes = append(changes, x)
	}
	times := map[credentialChange]int{}
	for _, x := range changes {
		times[credentialChange{user: x.user, mechanism: x.mechanism}]++
	}
	for _, x := range changes {
		x.check()
		if !allowed {
			x.code, x.err = errClusterAuthorizationFailed, access.ErrDenied
		}
		if x.err == nil && times[credentialChange{user: x.user, mechanism: x.mechanism}] > 1 {
			x.code, x.err = errDuplicateResource, fmt.Errorf("%w: the request names user and mechanism more than once", broker.ErrInvalidUser)
		}
	}
	c.changeCredentials(changes, 0)
}

// changeCredentials carries out the changes from the i-th on, one after the other, and
// answers for each user.
func (c *call) changeCredentials(changes []*credentialChange, i int) {
	for ; i < len(changes); i++ {
		x := changes[i]
		if x.err != nil {
			continue
		}
		done := func(err error) {
			x.err = err
			c.changeCredentials(changes, i+1)
		}
		c.changes(fmt.Sprintf("%s credential of user '%s'", x.mechanism, x.user))
		if x.put != nil {
			c.server.opts.Broker.Metadata.PutVerifier(c.session, x.user, *x.put, done)
		} else {
			c.server.opts.Broker.Metadata.DeleteVerifier(c.session, x.user, x.mechanism, done)
		}
		return
	}
	resp := kmsg.NewPtrAlterUserSCRAMCredentialsResponse()
	at := map[string]int{}
	for _, x := range changes {
		n, known := at[x.user]
		if !known {
			n = len(resp.Results)
			at[x.user] = n
			result := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
			result.User = x.user
			resp.Results = append(resp.Results, result)
		}
		r := &resp.Results[n]
		if x.err == nil || r.ErrorCode != errNone {
			continue
		}
		r.ErrorCode, r.ErrorMessage = x.code, messageOf(x.err)
		if x.code == errNone {
			r.ErrorCode = controllerCode(x.err)
		}
	}
	c.reply(resp)
}
