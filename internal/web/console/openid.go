package console

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/polylog-mq/polylog/internal/security/audit"
	"github.com/polylog-mq/polylog/internal/security/oauth"
	"github.com/polylog-mq/polylog/internal/state/access"
)

const (
	// attemptCookie holds a login in progress, so that anonymous clients take no server memory.
	attemptCookie = "polylog-oidc"
	// attemptSeconds is how long a person may take to log in at the provider.
	attemptSeconds = 600
)

// startOpenID sends the browser to the OpenID Connect provider.
func startOpenID(q *request) (*view, error) {
	provider := q.c.node.OpenID()
	if provider == nil {
		return showLogin(q)
	}
	target, a, err := provider.Start(q.Context())
	if err != nil {
		q.c.node.Logger().Warn("cannot start a login through OpenID Connect", "error", err)
		return q.refuseLogin(http.StatusServiceUnavailable, loginPage{
			To: q.FormValue("to"), Problem: "The identity provider cannot be reached. Try again; the server's log has the details.",
		})
	}
	saved := url.Values{"state": {a.State}, "nonce": {a.Nonce}, "verifier": {a.Verifier}, "to": {q.FormValue("to")}}
	q.setCookie(attemptCookie, saved.Encode(), attemptSeconds, provider.Secure())
	q.redirect(target)
	return nil, nil
}

// finishOpenID handles the provider's redirect, and opens a session.
func finishOpenID(q *request) (*view, error) {
	provider := q.c.node.OpenID()
	if provider == nil {
		return showLogin(q)
	}
	var saved url.Values
	if got, err := q.Cookie(attemptCookie); err == nil {
		saved, _ = url.ParseQuery(got.Value) // Finish refuses an incomplete attempt
	}
	q.setCookie(attemptCookie, "", -1, provider.Secure())
	if code := q.FormValue("error"); code != "" {
		return q.failOpenID(fmt.Errorf("the provider answered %.100q", code), "The identity provider refused the login.")
	}
	a := oauth.Attempt{State: saved.Get("state"), Nonce: saved.Get("nonce"), Verifier: saved.Get("verifier")}
	id, err := provider.Finish(q.Context(), a, q.FormValue("state"), q.FormValue("code"))
	if err != nil {
		return q.failOpenID(err, "The login could not be completed. Try again; the server's audit log has the reason.")
	}
	for _, name := range id.Users {
		// The user "guest" is excluded: no administrator chose to create it, and it may log in
		// only from this machine.
		if u := q.users.User(name); u != nil && name != access.GuestName && q.setUser(name) {
			secret := q.c.sessions.add(&session{user: name, was: u, used: time.Now(), person: id.Name, ends: time.Now().Add(sessionTime)})
			q.setCookie(cookie, secret, 0, provider.Secure())
			q.redirect(local(saved.Get("to")))
			return nil, nil
		}
	}
	return q.failOpenID(errors.New(id.Name+" maps to no user who may use the console"),
		"Your account has no access to this console. Ask an administrator to map it to a user.")
}

// failOpenID audits a failed login with its cause, and shows the login page with a message.
func (q *request) failOpenID(cause error, message string) (*view, error) {
	audit.RequestOf(q.Context()).Recorded = true
	entry := audit.Entry{Protocol: "http", Who: q.c.node.Caller(q.Request), Operation: "OpenID Connect", Error: cause.Error()}
	q.c.node.Audit().FailLogin(entry, q.Context().Done())
	return q.refuseLogin(http.StatusUnauthorized, loginPage{Problem: message})
}
