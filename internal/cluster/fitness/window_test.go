package fitness

import (
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

// node feeds a Window with four samples a second.
type node struct {
	window *Window
	now    time.Time
	peer   Peer
	// votersUp is since when the other voters have been running.
	votersUp time.Time
	// pending is the age of the write or commit that does not complete.
	pending time.Duration
}

func newNode() *node {
	start := time.Unix(1e9, 0)
	n := &node{window: NewWindow(), now: start, votersUp: start.Add(-time.Hour)}
	n.run(strings.Repeat(".", 5), NoMajority)
	return n
}

// run plays a script with a character for each second:
//
//	.  all is well          x  no majority           d  the other voters are down    s  starting, without a majority
//	m  a memory alarm       h  the disk hangs        p  the process is paused
//	l  a replica lags       c  a commit is pending   2, 3  it misses that peer, which others reach
//	t  it fails to take a group over                 b     a follower lags behind it alone
//
// It returns a character for each second, which is "#" if any of its verdicts had one of the given reasons.
func (n *node) run(script string, reasons Verdict) string {
	var shown []byte
	for _, c := range script {
		mark := byte('.')
		for range 4 {
			n.now = n.now.Add(time.Second / 4)
			if c != 'p' && n.window.Judge(n.sample(c)).Has(reasons) {
				mark = '#'
			}
		}
		shown = append(shown, mark)
	}
	return string(shown)
}

func (n *node) sample(c rune) *Sample {
	s := &Sample{At: n.now, Majority: !strings.ContainsRune("xds", c)}
	s.Facts = MemoryAlarm.If(c == 'm') | Lagging.If(c == 'l') | Starting.If(c == 's')
	s.FailedTakeover, s.HoldsBack = c == 't', c == 'b'
	n.pending += time.Second / 4
	switch c {
	case 'h':
		s.Stalled = n.pending
	case 'c':
		s.CommitDelay = n.pending
	case '2', '3':
		s.Missed = []record.NodeID{record.NodeID(c - '0')}
	default:
		n.pending = 0
	}
	if c == 'd' {
		n.votersUp = n.now
	}
	if s.Majority {
		s.Peers, s.YoungestVoter = []Peer{n.peer}, n.now.Sub(n.votersUp)
	}
	return s
}

var scripts = []struct {
	name         string
	peer         Verdict
	reasons      Verdict
	script, want string
}{
	{
		"a cut sheds, and its end admits at once", 0, sheds,
		"xxxxxxxxxx..xxxx..",
		"......####........",
	},
	{
		"a cut of a few seconds sheds nobody", 0, sheds | Flapping,
		"xxxxx.....",
		"..........",
	},
	{
		"nor does a pause, after which the connections seem silent", 0, sheds | Flapping,
		"ppx..ppx..ppppppppppppx..",
		".........................",
	},
	{
		"nor a start that waits for the others", 0, sheds,
		"ssssssssssx..",
		".............",
	},
	{
		"short contacts do not end an outage", 0, sheds,
		"xx.xx.xx.xx.xx...............................",
		".........###################################.",
	},
	{
		"a flapping link must work for a while", 0, sheds,
		"xxxx.xxxx............",
		".......############..",
	},
	{
		"unless no other node takes clients", NoMajority, sheds,
		"xxxx.xxxx............",
		".......##............",
	},
	{
		"three outages are a flapping link", 0, Flapping,
		"x.........x.........x...............................",
		"....................###############################.",
	},
	{
		"but not if the other nodes were down", 0, Flapping,
		"dd...dd...dd...dd...",
		"....................",
	},
	{
		"a hung disk sheds", 0, sheds,
		"hhhhhhhhhh..",
		"......####..",
	},
	{
		"unless all disks hang", StalledDisk, sheds,
		"hhhhhhhhhh..",
		"............",
	},
	{
		"a node that alone lags sheds", 0, sheds,
		"llllll.llllllllllll....",
		".........############..",
	},
	{
		"but not if the cluster is overloaded", Lagging, sheds,
		"llllllllllll..",
		"..............",
	},
	{
		"commits that alone are slow show a poor link", 0, PoorLink,
		"cccc.cccccc.....",
		".........#######",
	},
	{
		"but not if those of another node are slow too", Delayed, PoorLink,
		"cccccccc..",
		"..........",
	},
	{
		"brief delays show it only if they recur, and a follower lags", Lagging, PoorLink,
		"cc.cc.cc..",
		"......####",
	},
	{
		"a follower of a delayed leader is not to blame for its lag", Delayed, sheds,
		"llllllllllll..",
		"..............",
	},
	{
		"failed takeovers show a poor link, unless they are one event", 0, PoorLink,
		"tt.....t...",
		".......####",
	},
	{
		"a follower that lags behind this leader alone shows it after one delay", Lagging, PoorLink,
		"bb..cc....bb..",
		"..........####",
	},
	{
		"repeated gaps to different peers show a poor link", 0, PoorLink,
		"22..33..22..33..",
		".............###",
	},
	{
		"but not mostly to one peer, which may be to blame", 0, PoorLink,
		"33..22..22..22..",
		"................",
	},
	{
		"once a peer has returned quickly, its gaps move no leader unless they last", 0, PartialCut,
		"222..222..222222..",
		".##............#..",
	},
	{
		"each relapse doubles the wait before the node leads again", 0, Unsettled,
		"hh............hh......................",
		"############..######################..",
	},
	{
		"so does a relapse during that wait", 0, Unsettled,
		"hh......hh......................",
		"##############################..",
	},
	{
		"after an alarm, even a relapse, a node soon takes over from another alarm", 0, FreshAlarm,
		"m...............................m...........",
		"###########.....................###########.",
	},
	{
		"an alarm keeps the load away for a while", 0, RecentAlarm,
		"m................................",
		"###############################..",
	},
}

func TestVerdicts(t *testing.T) {
	for _, c := range scripts {
		n := newNode()
		n.peer.Verdict = c.peer
		if got := n.run(c.script, c.reasons); got != c.want {
			t.Errorf("%s:\n     %s\n got %s\nwant %s", c.name, c.script, got, c.want)
		}
	}
}

func TestTheOnlyVoterKeepsItsClients(t *testing.T) {
	v := NewWindow().Judge(&Sample{At: time.Unix(1e9, 0), Majority: true, OnlyVoter: true, Stalled: time.Minute, Peers: []Peer{{}}})
	if !v.Serves() {
		t.Error(v)
	}
}

func TestWhichDiskIsSlow(t *testing.T) {
	const ms = time.Millisecond
	type times = []time.Duration
	for _, c := range []struct {
		name        string
		own, others times // own repeats each second; 0 is a second without writes
		want        bool
	}{
		{"steadily slow", times{900 * ms}, times{ms, 2 * ms}, true},
		{"one of two slow disks", times{900 * ms}, times{900 * ms, ms}, true},
		{"slower, but fast enough", times{90 * ms}, times{ms, ms}, false},
		{"all are slow", times{900 * ms}, times{300 * ms, 400 * ms}, false},
		{"single stalls", times{ms, ms, 9000 * ms}, times{ms, ms}, false},
		{"too few writes", times{0, 0, 0, 900 * ms}, times{ms, ms}, false},
		{"nothing to compare with", times{900 * ms}, nil, false},
	} {
		w, s := NewWindow(), Sample{At: time.Unix(1e9, 0), Majority: true}
		for _, other := range c.others {
			s.Peers = append(s.Peers, Peer{WriteTime: other})
		}
		var v Verdict
		for i := range 60 {
			s.At, s.WriteTime = s.At.Add(time.Second), c.own[i%len(c.own)]
			v = w.Judge(&s)
		}
		if v.Has(SlowDisk) != c.want {
			t.Errorf("%s: slow is %v", c.name, !c.want)
		}
	}
}

func TestRelapsesLengthenTheWait(t *testing.T) {
	p, now := probation{}, time.Unix(1e9, 0)
	for _, minutes := range []struct{ pause, wait int }{{0, 1}, {2, 2}, {1, 2}, {3, 4}, {5, 8}, {9, 16}, {17, 30}, {31, 30}, {61, 1}} {
		now = now.Add(time.Duration(minutes.pause) * time.Minute)
		p.note(slowed, now)
		if end := now.Add(time.Duration(minutes.wait) * time.Minute); !p.lasts(end.Add(-time.Second)) || p.lasts(end) {
			t.Fatalf("after a pause of %d minutes the wait is %v", minutes.pause, p.wait)
		}
	}
}

func TestWhoForwards(t *testing.T) {
	for _, c := range []struct {
		name            string
		own, two, three Verdict
		want            bool
	}{
		{"no alarm", 0, 0, 0, false},
		{"one node has room", MemoryAlarm, MemoryAlarm, 0, true},
		{"the node with room does not take over yet", MemoryAlarm, MemoryAlarm, FreshAlarm, false},
		{"all lack memory", MemoryAlarm, MemoryAlarm, MemoryAlarm, false},
		{"the node with memory cannot lead", MemoryAlarm, MemoryAlarm, FullDisk, false},
	} {
		if got := c.own.Forwards([]Peer{{Verdict: c.two}, {Verdict: c.three}}); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}

func TestCrashLoop(t *testing.T) {
	type process struct {
		seconds int
		stopped bool
	}
	crash, stop := process{20, false}, process{20, true}
	for _, c := range []struct {
		name      string
		processes []process
		want      bool
	}{
		{"three crashes", []process{crash, crash, crash, {1, false}}, true},
		{"two crashes", []process{crash, crash, {1, false}}, false},
		{"as long as the others", []process{crash, crash, crash, {40, false}}, true},
		{"more than twice as long", []process{crash, crash, crash, {42, false}}, false},
		{"restarts by an operator", []process{stop, stop, stop, stop, {1, false}}, false},
		{"a long life in between", []process{crash, crash, {200, false}, crash, {1, false}}, false},
	} {
		r, now := Restarts{}, time.Unix(1e9, 0)
		var v Verdict
		for _, p := range c.processes {
			now = now.Add(5 * time.Second)
			for second := 1; second <= p.seconds; second++ {
				now = now.Add(time.Second)
				v = r.Judge(Draining.If(p.stopped && second == p.seconds), time.Duration(second)*time.Second, now)
			}
		}
		if v.Has(CrashLoop) != c.want {
			t.Errorf("%s: a loop is %v", c.name, !c.want)
		}
	}
}
