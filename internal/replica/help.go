package replica

// ProposeQuietly is Propose without waking the loop. The caller must call Host.Help
// after its last proposal.
func (g *Group) ProposeQuietly(p Proposal) { g.bring(p) }

// Help processes the proposals made with ProposeQuietly. The calling goroutine steps each idle
// loop itself for one commit: it writes the pending entries, waits for the disk, and calls Done
// for the decided proposals. For an otherwise idle caller this saves two wake-ups. The loop's
// own goroutine is woken instead if many events are pending, to use more cores, or if the last
// step answered many callers, so that those callers share a commit.
//
// Help reports whether it stepped a loop. The caller must hold no lock that any proposal's Done
// may need.
func (h *Host) Help() (helped bool) {
	for _, l := range h.loops {
		switch waiting := l.waiting(); {
		case waiting == 0:
		case l.help(waiting):
			helped = true
		case !l.driven.Load():
			signal(l.wake)
		}
	}
	return helped
}

// HelpWith calls propose and then Help. Meanwhile no proposal wakes an idle loop, so propose need not know of
// ProposeQuietly. It must not block, because those loops stand still.
func (h *Host) HelpWith(propose func()) {
	held := make([]*loop, 0, 8)
	for _, l := range h.loops {
		if h.running.Load() && l.driver.TryLock() {
			l.driven.Store(true)
			held = append(held, l)
		}
	}
	propose()
	for _, l := range held {
		if l.release() {
			signal(l.wake)
		}
	}
	h.Help()
}

// release ends a caller's hold on the loop, and reports whether the loop has work other than its inbox. The caller
// must then wake the loop's goroutine: if that was woken earlier, it found the lock taken and went back to sleep.
func (l *loop) release() (more bool) {
	more = len(l.dirty) > 0 || l.unflushed > 0 || l.cuts.active
	l.driven.Store(false)
	l.driver.Unlock()
	return more
}

// waiting returns the number of events in the inbox.
func (l *loop) waiting() int {
	l.inbox.Lock()
	defer l.inbox.Unlock()
	return len(l.inbox.events)
}

// help steps the loop for one commit. It does nothing and returns false if the loop is
// being stepped or is better left to its goroutine.
func (l *loop) help(waiting int) bool {
	if !l.driver.TryLock() {
		return false
	}
	h := l.host
	if !h.running.Load() || waiting > mostHelped || l.answered > fewAnswered*waiting || l.cuts.active || l.ticking {
		l.driver.Unlock()
		return false // checkpoint encoding and replication would delay the caller
	}
	l.driven.Store(true)
	l.step()
	h.flushAppended(l, true)
	// Apply and answer durable entries, but propose nothing new, which would delay the
	// caller.
	l.round.open = true
	l.step()
	l.round.open, l.round.answered = false, 0
	if l.release() || l.waiting() > 0 {
		signal(l.wake)
	}
	return true
}
