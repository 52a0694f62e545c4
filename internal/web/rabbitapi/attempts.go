package rabbitapi

import "sync"

// attempts counts the logins to this API, and holds the AMQP login counts at the last reset.
type attempts struct {
	mu           sync.Mutex
	all, failed  int64
	before       int64
	beforeFailed int64
}

func (t *attempts) count(ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.all++
	if !ok {
		t.failed++
	}
}

// attemptsInfo counts the login attempts of one protocol.
type attemptsInfo struct {
	Protocol  string `json:"protocol"`
	All       int64  `json:"auth_attempts"`
	Failed    int64  `json:"auth_attempts_failed"`
	Succeeded int64  `json:"auth_attempts_succeeded"`
}

func (a *api) logins(q *request) {
	if !q.isHere() {
		return
	}
	all, failed := a.amqpLogins()
	t := &a.attempts
	t.mu.Lock()
	defer t.mu.Unlock()
	list := []attemptsInfo{{"http", t.all, t.failed, t.all - t.failed}}
	all, failed = all-t.before, failed-t.beforeFailed
	if all > 0 {
		list = append(list, attemptsInfo{"amqp091", all, failed, all - failed})
	}
	q.answer(list)
}

func (a *api) forgetLogins(q *request) {
	if !q.isHere() {
		return
	}
	all, failed := a.amqpLogins()
	t := &a.attempts
	t.mu.Lock()
	t.all, t.failed, t.before, t.beforeFailed = 0, 0, all, failed
	t.mu.Unlock()
	q.done(false)
}

func (a *api) amqpLogins() (all, failed int64) {
	if s := a.node.AMQP(); s != nil {
		c := s.Stats().Counts()
		return c.Logins, c.LoginsFailed
	}
	return 0, 0
}
