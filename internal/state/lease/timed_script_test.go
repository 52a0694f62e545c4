package lease

import (
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/record"
)

// timedLease runs the script commands for timed leases: "lend OWNER ms= most=", "settle OWNER
// verdict= RECORD", "extend OWNER ms= RECORD", "claim FROM OWNER ms= RECORD", "tick ms=",
// "loans", and "reload", which restores the state from its pages.
func (h *harness) timedLease(w []string) string {
	switch w[0] {
	case "lend":
		return h.lend(w)
	case "tick":
		h.now += record.LogTime(number(w, "ms", 0))
		h.fx.Reset()
		h.s.Tick(h.now, &h.fx)
		return h.effects()
	case "loans":
		var out strings.Builder
		h.set.TimedLeases(0, func(l *TimedLease) bool {
			fmt.Fprintf(&out, "%d of %s since %d", l.Offset, l.Owner, l.Since)
			switch {
			case l.Over:
				out.WriteString(", over")
			case l.Until != Never:
				fmt.Fprintf(&out, " until %d", l.Until)
			}
			fmt.Fprintf(&out, ", %d returns\n", h.set.Attempts(l.Offset))
			return true
		})
		return out.String()
	case "reload":
		h.reload()
		return ""
	}
	return h.judgeTimedLeases(w)
}

func (h *harness) lend(w []string) string {
	var out strings.Builder
	h.d.BeginReceive()
	defer h.d.EndReceive()
	for range number(w, "most", 1) {
		for {
			want, ok := h.d.Next()
			if !ok {
				out.WriteString("nothing\n")
				return out.String()
			}
			o, found := h.find(want)
			if !found {
				continue
			}
			g := h.d.GrantTimed(want, h.found(o), w[1], number(w, "ms", -1))
			h.timedLeases[fmt.Sprint(w[1], o)] = g.Lease
			if slices.Contains(w, "quiet") {
				break
			}
			fmt.Fprintf(&out, "%d to %s", o, w[1])
			if g.Redelivered {
				fmt.Fprintf(&out, " redelivered attempts=%d", g.Attempts)
			}
			out.WriteString("\n")
			break
		}
	}
	return out.String()
}

func (h *harness) judgeTimedLeases(w []string) string {
	outcomes := []string{"", "was settled", "is over", "is lost"}
	out := ""
	for _, word := range w[2:] {
		var o record.Offset
		if n, _ := fmt.Sscan(word, &o); n == 0 {
			continue
		}
		id, was := h.timedLeases[w[1]+word], Valid
		switch w[0] {
		case "settle":
			i := slices.Index([]string{"accept", "release", "count", "reject"}, word1(w, "verdict", "accept"))
			was = h.d.SettleTimedLease(id, Outcome(i), slices.Contains(w, "strict"))
		case "extend":
			was = h.d.ExtendTimedLease(id, number(w, "ms", -1))
		case "claim":
			g, ok := h.d.Claim(h.set.TimedLease(o), TimedLeaseChange{
				Owner: w[2], For: number(w, "ms", -1), Idle: number(w, "idle", 0), Attempts: int32(number(w, "count", int64(CountUp))),
			})
			if !ok {
				out += word + " cannot be claimed\n"
			}
			h.timedLeases[w[2]+word] = g.Lease
		}
		if was != Valid {
			out += word + " " + outcomes[was] + "\n"
		}
	}
	return out
}

func word1(w []string, name, def string) string {
	if v := word(w, name); v != "" {
		return v
	}
	return def
}

// reload restores the state from its pages, as after a restart.
func (h *harness) reload() {
	pages := map[string][]byte{}
	for range 2 { // the second time nothing has changed
		h.s.Freeze()
		h.s.EncodePages(func(k, v []byte) { pages[string(k)] = v }, func() bool { return true })
	}
	h.s = New(nil)
	for k, v := range pages {
		if err := h.s.RestorePage([]byte(k), v); err != nil {
			h.t.Fatal(err)
		}
	}
	if err := h.s.Restored(); err != nil {
		h.t.Fatal(err)
	}
	h.set = h.s.Lookup(1)
	h.open()
}
