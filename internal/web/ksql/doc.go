// Package ksql serves the SQL API, which is ksqlDB's REST API as far as clients can tell. It only
// parses requests and renders responses: package sql does the work and checks the rights, and
// package ksqltypes has the bodies.
//
//	/ksql                  statements.go  Session.Execute, rendered by entities.go and descriptions.go
//	/query, /query-stream  query.go       Session.Query and Session.Print, framed by rows.go
//	/inserts-stream        inserts.go     Inserter.Insert
//	all other endpoints    info.go
//
// A path may start with /vhost/NAME, so that a client that can be given only a base URL can reach
// every tenant. Each request has its own session.
//
// A response that stays open is a stream (stream.go). It ends when the client stops reading, or
// when the client's login is no longer valid.
package ksql
