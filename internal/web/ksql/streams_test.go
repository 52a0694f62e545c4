package ksql_test

import (
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
)

// eachVersion runs a test over HTTP/1.1 and over HTTP/2, with the stream ORDERS.
func eachVersion(t *testing.T, test func(t *testing.T, c client)) {
	t.Helper()
	for _, major := range []int{1, 2} {
		t.Run(fmt.Sprint("HTTP", major), func(t *testing.T) {
			c := start(t).speaking(major)
			c.run(orders)
			test(t, c)
		})
	}
}

func TestFramings(t *testing.T) {
	const header = `"queryId":"Q","columnNames":["ID","ITEM"],"columnTypes":["INTEGER","STRING"],"mode":"history"`
	lines := "{" + header + "}\n[1,\"tea\"]\n[2,null]\n"
	elements := `[{"header":{` + header + ",\"schema\":\"`ID` INTEGER, `ITEM` STRING\"}},\n" +
		"{\"row\":{\"columns\":[1,\"tea\"]}},\n{\"row\":{\"columns\":[2,null]}},\n" +
		`{"finalMessage":"Query Completed","counters":{"recordsIn":2,"recordsOut":2}}]` + "\n"
	eachVersion(t, func(t *testing.T, c client) {
		c.run("INSERT INTO orders VALUES (1, 'tea'); INSERT INTO orders VALUES (2, NULL)")
		for _, step := range [][3]string{
			{"/query", "", elements},
			{"/query", ksqltypes.Delimited, lines},
			{"/query-stream", "*/*", lines},
			{"/query-stream", ksqltypes.MediaType, elements},
			{"/query-stream", "application/json", "[{" + header + `},[1,"tea"],[2,null]]`},
		} {
			r := c.open("POST "+step[0], strings.NewReader(statement("SELECT * FROM orders")), "Accept", step[1])
			got := strings.ReplaceAll(r.rest(), r.Header.Get(ksqltypes.QueryIDHeader), "Q")
			got = regexp.MustCompile(`\n+`).ReplaceAllString(got, "\n")
			if got != step[2] {
				t.Errorf("%s, accepting %q:\n%s\nwant\n%s", step[0], step[1], got, step[2])
			}
		}
		c.expect("POST /query", statement("PRINT orders FROM BEGINNING LIMIT 1"), 200, "Value format: JSON\nrowtime: ", `{"ITEM":"tea"}`)
	})
}

func TestPushQuery(t *testing.T) {
	eachVersion(t, func(t *testing.T, c client) {
		r := c.open("POST /query-stream", strings.NewReader(statement("SELECT item FROM orders EMIT CHANGES")))
		var header ksqltypes.StreamHeader
		if err := json.Unmarshal([]byte(r.line(`"mode":"push"`)), &header); err != nil { // it arrives before any row exists
			t.Fatal(err)
		}
		c.run("INSERT INTO orders VALUES (1, 'tea')")
		r.line(`["tea"]`)
		closing := `{"queryId":"` + header.QueryID + `"}`
		c.expect("POST /close-query", closing, 200)
		if rest := r.rest(); rest != "" {
			t.Errorf("a closed query sends %s", rest)
		}
		c.awaitNoQuery()
		c.expect("POST /close-query", closing, 400, `"message":`)

		r = c.open("POST /query", strings.NewReader(statement("SELECT item FROM orders EMIT CHANGES")))
		r.line(`"header"`)
		_ = r.Body.Close()
		c.awaitNoQuery()
	})
}

func TestTombstonesAndLimit(t *testing.T) {
	c := start(t)
	c.run(orders + "INSERT INTO orders VALUES (1, 'tea'); INSERT INTO orders VALUES (2, 'tea'); INSERT INTO orders VALUES (3, 'jam')")
	const query = "SELECT item, COUNT(*) FROM orders GROUP BY item HAVING COUNT(*) < 2 EMIT CHANGES LIMIT 3"
	const properties = `{"auto.offset.reset":"earliest","cache.max.bytes.buffering":0}`
	c.expect("POST /query", `{"ksql":"`+query+`","streamsProperties":`+properties+`}`, 200, `["tea",null],"tombstone":true`, `"Limit Reached"`)
	c.expect("POST /query-stream", `{"sql":"`+query+`","properties":`+properties+`}`, 200, "[\"tea\",1]\n[\"jam\",1]\n")
}

func TestInserts(t *testing.T) {
	eachVersion(t, func(t *testing.T, c client) {
		body, in := io.Pipe()
		defer in.Close()
		go fmt.Fprintln(in, `{"target":"orders"}`)
		r := c.open("POST /inserts-stream", body)
		long := strings.Repeat("x", 200_000)
		for seq, item := range []string{"tea", long, "jam"} { // each answer arrives while the request is still open
			fmt.Fprintf(in, "{\"id\":%d,\"item\":%q}\r\n\n", seq, item)
			r.line(fmt.Sprintf(`{"status":"ok","seq":%d}`, seq))
		}
		fmt.Fprint(in, "{\"id\":\"one\"}\n{\"id\":9}\n")
		r.line(`"status":"error","seq":3`, `"error_code":40001`)
		_ = in.Close()
		c.expect("POST /query-stream", statement("SELECT COUNT(*), SUM(LEN(item)) FROM orders"), 200, "[3,200006]")

		const many = "{\"target\":\"ORDERS\"}\n{\"id\":1}\n{\"id\":2}\n[]"
		var acks []ksqltypes.InsertAck
		err := json.Unmarshal([]byte(c.open("POST /inserts-stream", strings.NewReader(many), "Accept", "application/json").rest()), &acks)
		if err != nil || len(acks) != 3 || acks[1].Status != "ok" || acks[2].Status != "error" {
			t.Errorf("the array of answers is %v, %v", acks, err)
		}
		c.expect("POST /inserts-stream", `{"target":"nothing"}`, 400, "NOTHING")
		c.expect("POST /inserts-stream", "", 400, "the first line")
		c.expect("POST /inserts-stream", "{\"target\":\"orders\"}\n"+strings.Repeat("x", 4<<20+1), 200, `"error_code":41300`)
	})
}

// The server reserves memory for the whole of an ordinary body, which an endless one would use up.
func TestInsertsHoldNoMemoryOfEarlierRows(t *testing.T) {
	c := start(t)
	c.run(orders)
	body, in := io.Pipe()
	defer in.Close()
	const rows = 1000
	go fmt.Fprint(in, "{\"target\":\"orders\"}\n"+strings.Repeat(`{"item":"`+strings.Repeat("x", 1000)+"\"}\n", rows))
	r := c.open("POST /inserts-stream", body)
	for range rows {
		r.line(`"ok"`)
	}
	if requests, _ := c.node.Budget().Usage(); requests.Reserved > 200_000 {
		t.Errorf("%d bytes are reserved", requests.Reserved)
	}
}

func TestClientThatStopsReadingIsDropped(t *testing.T) {
	eachVersion(t, func(_ *testing.T, c client) {
		c.run("INSERT INTO orders VALUES (1, LPAD('x', 500000, 'x'))")
		const query = `{"sql":"SELECT item, EXPLODE(GENERATE_SERIES(1, 8)) FROM orders EMIT CHANGES"}`
		r := c.withTimes(200*time.Millisecond, time.Hour).open("POST /query-stream", strings.NewReader(query))
		defer r.Body.Close()
		c.run(strings.Repeat("INSERT INTO orders VALUES (1, LPAD('x', 500000, 'x'));", 10)) // more than the sockets hold
		c.awaitNoQuery()
	})
}

func TestStreamsEndWithTheLogin(t *testing.T) {
	eachVersion(t, func(t *testing.T, c client) {
		c.addUser("ann", "secret")
		ann := c.withTimes(time.Minute, 5*time.Millisecond)
		ann.user = "ann"
		rows := ann.open("POST /query", strings.NewReader(statement("SELECT * FROM orders EMIT CHANGES")))
		rows.line(`"header"`)
		if line := rows.line(); line != "\n" {
			t.Errorf("an idle query sends %q", line)
		}
		body, in := io.Pipe()
		defer in.Close()
		go fmt.Fprintln(in, `{"target":"orders"}`)
		acks := ann.open("POST /inserts-stream", body)
		c.addUser("ann", "another")
		contains(t, rows.rest(), `{"errorMessage":{"@type":"generic_error","error_code":40100`)
		acks.line(`"error_code":40100`)
	})
}

func TestNoRowFollowsARevocation(t *testing.T) {
	c := start(t)
	c.run(orders)
	c.addUser("ann", "secret")
	var token struct{ ID, Secret string }
	err := json.Unmarshal([]byte(c.onHTTPPort("").open("POST /v1/tokens", strings.NewReader(`{"user":"ann"}`)).rest()), &token)
	if err != nil {
		t.Fatal(err)
	}
	unwatched, login := c.withTimes(time.Minute, time.Hour), []string{"Authorization", "Bearer " + token.Secret}
	rows := unwatched.open("POST /query-stream", strings.NewReader(statement("SELECT * FROM orders EMIT CHANGES LIMIT 2")), login...)
	records := unwatched.open("POST /query", strings.NewReader(statement("PRINT orders LIMIT 2")), login...)
	body, in := io.Pipe()
	defer in.Close()
	go fmt.Fprint(in, "{\"target\":\"orders\"}\n{\"item\":\"before\"}\n")
	acks := unwatched.open("POST /inserts-stream", body, login...)
	acks.line(`"ok"`)
	rows.line("queryId")
	rows.line("before")
	records.line("format")
	records.line("before")

	c.onHTTPPort("").expect("DELETE /v1/tokens/"+token.ID, "", 204)
	fmt.Fprintln(in, `{"item":"after"}`)
	acks.line(`"error_code":40100`)
	c.run("INSERT INTO orders VALUES (1, 'after')")
	rows.line(`"error_code":40100`)
	records.line(`"error_code":40100`)
}
