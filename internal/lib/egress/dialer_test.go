package egress

import (
	"errors"
	"net"
	"net/netip"
	"testing"
)

// TestCheck connects to nothing: it asks only for the decision.
func TestCheck(t *testing.T) {
	listeners := []Listener{{"127.0.0.1:9092", true}, {"[::]:8080", true}, {"127.0.0.1:9093", false}, {"192.0.2.7:9094", false}}
	for _, c := range []struct {
		allow, host, to string
		refused         bool
	}{
		{"", "db", "192.0.2.1:5432", false},
		{"", "localhost", "127.0.0.1:5432", false},
		{"", "db", "169.254.0.1:80", true},
		{"", "db", "[::ffff:169.254.0.1]:80", true},
		{"", "db", "[64:ff9b::a9fe:1]:80", true},
		{"", "db", "[fe80::1%eth0]:80", true},
		{"", "db", "[fd00:ec2::1]:80", true},
		{"", "db", "0.0.0.0:5432", true},
		{"", "db", "127.0.0.1:9092", true},
		{"", "db", "127.0.0.2:9092", false}, // that listener is bound to one address
		{"", "db", "127.0.0.2:8080", true},
		{"", "db", "[::1]:8080", true},
		{"", "db", "192.0.2.1:8080", false},
		{"", "db", "127.0.0.2:9093", true}, // another node on this machine, perhaps bound to all addresses
		{"", "db", "192.0.2.7:9094", true},
		{"", "db", "127.0.0.1:9094", false},
		{"db.example.com", "DB.example.com.", "192.0.2.1:5432", false},
		{"db.example.com", "a.db.example.com", "192.0.2.1:5432", true},
		{"*.example.com", "db.example.com", "192.0.2.1:5432", false},
		{"*.example.com", "badexample.com", "192.0.2.1:5432", true},
		{"x, 192.0.2.0/24", "db", "192.0.2.1:5432", false},
		{"192.0.2.2", "db", "192.0.2.1:5432", true},
		{"db", "db", "169.254.0.1:80", true}, // the list only narrows
		{"db", "db", "127.0.0.1:9092", true},
	} {
		allow, err := ParseAllowList(c.allow)
		if err != nil {
			t.Fatal(err)
		}
		d := Dialer{Allow: allow, Listeners: func() []Listener { return listeners }}
		if err := d.check(t.Context(), c.host, netip.MustParseAddrPort(c.to)); errors.Is(err, ErrRefused) != c.refused {
			t.Errorf("%s at %s with the list %q: %v", c.host, c.to, c.allow, err)
		}
	}
}

func TestBadAllowLists(t *testing.T) {
	for _, text := range []string{"db:5432", "https://db", "a,,b", "*", "*.", "a.*.com", "10.0.0.0/33", ".example.com"} {
		if _, err := ParseAllowList(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestDial(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	conn, err := new(Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()

	own := Dialer{Listeners: func() []Listener { return []Listener{{l.Addr().String(), true}} }}
	_, port, _ := net.SplitHostPort(l.Addr().String())
	for _, to := range [][2]string{
		{"tcp", l.Addr().String()},
		{"tcp4", "localhost:" + port},
		{"tcp4", ":" + port},
		{"unix", t.TempDir() + "/socket"},
	} {
		if _, err := own.DialContext(t.Context(), to[0], to[1]); !errors.Is(err, ErrRefused) {
			t.Errorf("dialling %v: %v", to, err)
		}
	}
}
