// Package filterpolicy compiles and evaluates the filter policies of SNS subscriptions.
//
// A policy is a JSON object. A message must satisfy every key, and a key is satisfied by any of
// its values:
//
//	{"kind": ["order", {"prefix": "refund"}], "$or": [{"vip": [true]}, {"sum": [{"numeric": [">", 99]}]}]}
//
// Compile multiplies "$or" out, so a Policy is a list of alternatives, each a tree of keys with
// conditions at its leaves. Amazon's limits bound that list.
//
// All policies share what a Message has parsed and indexed, so that their cost is the sum of their
// size and the message's, times a logarithm, rather than the product:
//
//   - The distinct scalars of an array are sorted so that an operator's matches are adjacent
//     (order.go), and a test looks only at those (index.go).
//   - An array of objects has such an index for each path below it. The condition with the fewest
//     matches selects the objects on which the others are tried (match.go).
//
// No order helps with text between two wildcards, or with keys that each match many objects but
// never the same one. A budget per message bounds that work; see ErrTooCostly.
//
// These rules are Amazon's too:
//
//   - A value of the message that is an array satisfies a condition if one of its items does.
//     Keys below one parent must be satisfied by the same item.
//   - In a body, {"a": {"b": 1}} and {"a.b": 1} are the same, and so they are in a policy.
//   - A string never equals a number. Numbers are compared to five decimal places.
//   - Binary attributes are ignored.
//   - A message without attributes, or whose body is not a JSON object, matches no policy of that
//     scope except the empty one, not even {"exists": false}.
package filterpolicy
