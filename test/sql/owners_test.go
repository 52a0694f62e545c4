package sql

import (
	"strings"
	"testing"
)

// user creates a user with all rights in the default vhost, and returns the world as that user sees it.
func (w world) user(name string) world {
	w.t.Helper()
	w.cli("secret", "user create "+name)
	w.cli("", "permission set "+name+" --configure .* --write .* --read .*")
	w.client.User, w.client.Password = name, "secret"
	return w
}

func TestDeletingTheCreatorStopsAQuery(t *testing.T) {
	w := start(t)
	w.user("ann").execute(declareNumbers + createCopied + "INSERT INTO numbers VALUES (1); FLUSH;")
	w.cli("", "user delete ann")
	id := w.awaitFailure("was deleted")
	w.execute("INSERT INTO numbers VALUES (2);")

	// A new user with the same name inherits nothing, not even after a restart.
	namesake := w.user("ann")
	w.server.Kill()
	w.server.Restart()
	namesake.wantRefusal("RESUME "+id+";", "administrator")
	w.wantRefusal("RESUME "+id+";", "owner")
	w.wantRowsNow(selectCopied, "[1]")

	w.user("bob")
	w.execute("ALTER QUERY " + id + " OWNER TO bob; RESUME " + id + ";")
	w.wantRows(selectCopied, "[1]", "[2]")
}

func TestLosingARightStopsAQuery(t *testing.T) {
	w := start(t)
	ann := w.user("ann")
	ann.execute(declareNumbers + createCopied + "INSERT INTO numbers VALUES (1); FLUSH;")
	w.cli("", "permission deny ann read --topic numbers")
	w.execute("INSERT INTO numbers VALUES (2);")
	id := w.awaitFailure("numbers")
	w.wantRowsNow(selectCopied, "[1]")
	w.cli("", "permission undeny ann read --topic numbers")
	ann.execute("RESUME " + id + ";")
	w.wantRows(selectCopied, "[1]", "[2]")
}

func TestDeletingAVhostDeletesItsQueries(t *testing.T) {
	w := start(t)
	shop := w
	shop.client.URL += "/vhost/shop"
	const count = declareNumbers + "CREATE TABLE counts AS SELECT n, COUNT(*) AS c FROM numbers GROUP BY n; INSERT INTO numbers VALUES (7);"
	w.cli("", "vhost create shop")
	for _, in := range []world{w, shop} {
		in.execute(count)
		in.wantRows("SELECT c FROM counts WHERE n = 7;", "[1]")
	}
	w.cli("", "vhost delete shop")
	shop.wantRefusal("SHOW QUERIES;", "shop")

	w.cli("", "vhost create shop")
	if left := shop.execute("SHOW QUERIES; SHOW STREAMS; SHOW TABLES;"); len(left[0].Queries)+len(left[1].Streams)+len(left[2].Tables) > 0 {
		t.Errorf("the new vhost has objects of the old one: %+v", left)
	}
	shop.execute(count)
	shop.wantRows("SELECT c FROM counts WHERE n = 7;", "[1]")
	w.execute("INSERT INTO numbers VALUES (7);")
	w.wantRows("SELECT c FROM counts WHERE n = 7;", "[2]")
	if log := w.server.Log(); strings.Contains(log, "ERROR") {
		t.Errorf("the server has logged an error:\n%s", log)
	}
}
