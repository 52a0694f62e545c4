package guardtest

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/state/access"
)

func TestPasswordsChangedThroughKafka(t *testing.T) {
	t.Parallel()
	n := start(t)
	alter := func(m access.Mechanism, secret string) {
		t.Helper()
		req := &kmsg.AlterUserSCRAMCredentialsRequest{}
		salted, _ := pbkdf2.Key(sha256.New, secret, []byte("salt"), access.MinIterations, sha256.Size)
		if m == access.ScramSHA512 {
			salted, _ = pbkdf2.Key(sha512.New, secret, []byte("salt"), access.MinIterations, sha512.Size)
		}
		if secret == "" {
			req.Deletions = []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: root, Mechanism: int8(m)}}
		} else {
			req.Upsertions = []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
				{Name: root, Mechanism: int8(m), Iterations: access.MinIterations, Salt: []byte("salt"), SaltedPassword: salted},
			}
		}
		if answer := n.ask(&kafkaProtocol, n.connect(&kafkaProtocol, ""), kafkaFrame(req)); !strings.Contains(answer, "ErrorCode:0 ") {
			t.Fatal(answer)
		}
	}
	valid := func(when string, verifiers int, want ...string) {
		t.Helper()
		var got []string
		for _, secret := range []string{password, "second", "third"} {
			if n.Broker().Metadata.Authenticate(root, secret, false) {
				got = append(got, secret)
			}
		}
		if u := n.Broker().Metadata.User(root); !slices.Equal(got, want) || len(u.Verifiers) != verifiers || !u.HasTag(access.AdministratorTag) {
			t.Errorf("%s: the passwords are %q, want %q; %d SCRAM credentials, tags %q", when, got, want, len(u.Verifiers), u.Tags)
		}
	}
	login := n.connect(&httpProtocol, "")
	alter(access.ScramSHA256, "second")
	valid("a new password replaces the old one", 1, "second")
	if answer := redisLogIn(n.connect(&redisProtocol, ""), root, password); !strings.HasPrefix(answer, "-WRONGPASS") {
		t.Errorf("Redis takes the old password: %q", answer)
	}

	_, _ = login.Write(httpRequest("POST /login", "Content-Type: application/x-www-form-urlencoded\r\n", "user=root&password=second"))
	_, cookie, _ := strings.Cut(readSome(login), "Set-Cookie: ")
	cookie, _, _ = strings.Cut(cookie, ";")
	loggedIn := func() bool {
		request := httpRequest("GET /users", "X-Forwarded-For: 192.0.2.1\r\nCookie: "+cookie+"\r\n", "")
		return strings.HasPrefix(n.ask(&httpProtocol, n.connect(&httpProtocol, ""), request), "200")
	}
	was := loggedIn()
	alter(access.ScramSHA512, "third")
	valid("credentials that were set one by one stay apart", 2, "second", "third")
	if !was || loggedIn() {
		t.Errorf("a console session must last until the password changes; valid before: %t", was)
	}

	n.define("PUT /v1/users/"+root, `{"password":%q}`, password)
	valid("a password replaces all credentials, and keeps the tags", 2, password)
	alter(access.ScramSHA256, "")
	valid("one credential deleted", 1, password)
	alter(access.ScramSHA512, "")
	valid("the last credential deleted", 0)
}

// When two credentials are set at the same time, both replace the user's old password, and
// neither replaces the other.
func TestSimultaneousCredentialsAreBothKept(t *testing.T) {
	t.Parallel()
	n := start(t)
	b := n.Broker()
	n.define("PUT /v1/users/ann", `{"password":%q}`, password)
	mechanisms := []access.Mechanism{access.ScramSHA256, access.ScramSHA512}
	var verifiers []access.Verifier
	for _, m := range mechanisms {
		v, _ := access.NewVerifier(m, m.String(), []byte("salt"), access.MinIterations)
		verifiers = append(verifiers, v)
	}
	answers := make(chan error, 2)
	for _, v := range verifiers {
		b.Metadata.PutVerifier(nil, "ann", v, func(err error) { answers <- err })
	}
	if err := errors.Join(<-answers, <-answers); err != nil {
		t.Fatal(err)
	}
	if !b.Metadata.Authenticate("ann", mechanisms[0].String(), false) ||
		!b.Metadata.Authenticate("ann", mechanisms[1].String(), false) || b.Metadata.Authenticate("ann", password, false) {
		t.Error("a credential is lost, or the old password is valid")
	}
	n.define("PUT /v1/users/ann", `{"password":%q}`, password)
	for _, m := range mechanisms {
		b.Metadata.DeleteVerifier(nil, "ann", m, func(err error) { answers <- err })
	}
	if err := errors.Join(<-answers, <-answers); err != nil || b.Metadata.Authenticate("ann", password, false) {
		t.Errorf("the password is valid after both credentials were deleted: %v", err)
	}
}
