package console

import (
	"crypto/rand"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// cookie is the name of the session cookie.
const cookie = "polylog"

// session is a login. It ends when the user is deleted or the password changes.
type session struct {
	user string
	was  *access.User // the user's record at login
	used time.Time
	// After a login through OpenID Connect, session.person is the name of the person who logged
	// in, and session.ends is when that person must log in at the provider again.
	person string
	ends   time.Time
}

// sessions holds the open login sessions, keyed by their secret.
type sessions struct {
	mu   sync.Mutex
	open map[string]*session
}

// user returns the user of a request's session.
func (s *sessions) user(q *request) (name string, ok bool) {
	got, err := q.Cookie(cookie)
	if err != nil {
		return "", false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	x := s.open[got.Value]
	if x == nil {
		return "", false
	}
	u := q.users.User(x.user)
	if u == nil || !u.SamePassword(x.was) || time.Since(x.used) > sessionTime || x.person != "" && time.Now().After(x.ends) {
		delete(s.open, got.Value)
		return "", false
	}
	x.used, q.person = time.Now(), x.person
	return x.user, true
}

// add stores a new session and returns its secret.
func (s *sessions) add(x *session) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.open) >= maxSessions {
		oldest := ""
		for secret, other := range s.open {
			if oldest == "" || other.used.Before(s.open[oldest].used) {
				oldest = secret
			}
		}
		delete(s.open, oldest)
	}
	secret := rand.Text()
	s.open[secret] = x
	return secret
}

func (s *sessions) end(secret string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, secret)
}

// loginPage is the login form, with the error of a failed attempt.
type loginPage struct {
	To, Name, Problem string
	// Guest is set if the default user still exists. It may log in from this machine.
	Guest bool
	// OpenID is the URL that starts a login through OpenID Connect, "" if there is no provider.
	OpenID string
}

func (q *request) toLogin() {
	if q.Method != http.MethodGet || wantsStream(q.Request) || q.Header.Get("Accept") == "application/json" {
		http.Error(q.w, "log in first", http.StatusUnauthorized)
		return
	}
	q.redirect(address("", "login", "to", strings.TrimPrefix(q.URL.RequestURI(), "/")))
}

func showLogin(q *request) (*view, error) {
	p := loginPage{To: q.FormValue("to")}
	if why := q.c.node.Caller(q.Request).NotLocal; why != "" {
		p.Problem = "A login is needed: " + why + "."
	}
	return q.loginView(p), nil
}

func (q *request) loginView(p loginPage) *view {
	if q.c.node.OpenID() != nil {
		p.OpenID = address("", "oidc-login", "to", p.To)
	}
	return &view{page: "login", Title: "Log in", Data: p}
}

// refuseLogin shows the login page again, with an error status.
func (q *request) refuseLogin(status int, p loginPage) (*view, error) {
	q.show(status, q.loginView(p))
	return nil, nil
}

func login(q *request) (*view, error) {
	name, password, to := q.PostFormValue("user"), q.PostFormValue("password"), q.PostFormValue("to")
	again := func(why string) (*view, error) {
		return q.refuseLogin(http.StatusUnauthorized, loginPage{To: to, Name: name, Problem: why})
	}
	if q.c.node.CheckPassword(q.Request, name, password) != nil {
		if from := q.c.node.Caller(q.Request); name == access.GuestName && !from.Loopback {
			return again(strings.TrimSuffix("The user guest can log in from the server's own machine only: "+from.NotLocal, ": ") + ".")
		}
		return again("Wrong user name or password.")
	}
	u := q.users.User(name)
	if u == nil || !q.setUser(name) {
		return again("This user may not use the console: it has none of the tags administrator, monitoring, policymaker and management.")
	}
	secret := q.c.sessions.add(&session{user: name, was: u, used: time.Now()})
	q.setCookie(cookie, secret, 0, false)
	q.redirect(local(to))
	return nil, nil
}

// setCookie sets a cookie for the given number of seconds. An age of 0 keeps the cookie until
// the browser closes, and -1 deletes it. The parameter behindTLS says that the browser uses TLS
// even if this connection does not.
func (q *request) setCookie(name, value string, age int, behindTLS bool) {
	http.SetCookie(q.w, &http.Cookie{ //nolint:gosec // Secure would lose the login where there is no TLS
		Name: name, Value: value, MaxAge: age, HttpOnly: true, SameSite: http.SameSiteLaxMode, Secure: q.TLS != nil || behindTLS,
	})
}

func logout(q *request) (*view, error) {
	if got, err := q.Cookie(cookie); err == nil {
		q.c.sessions.end(got.Value)
	}
	q.setCookie(cookie, "", -1, false)
	q.redirect("login")
	return nil, nil
}

// local returns its argument if that is a URL within the console, and the start page otherwise.
func local(to string) string {
	page, _, _ := strings.Cut(to, "?")
	if strings.ContainsAny(page, "/:\\") || to == "" || to[0] == '?' {
		return "./"
	}
	return to
}
