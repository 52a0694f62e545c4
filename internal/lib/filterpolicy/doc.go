// Package filterpolicy compiles and evaluates the filter policies of SNS subscriptions.
//
// A policy is a JSON object. A message must satisfy every key, and a key is satisfied by any of
// its values:
//
//	{"kind": ["order", {"prefix": "refund"}], "$or": [{"vip": [true]}, {"sum": [{"numeric": [">", 99]}]}]}
//
// Compile multiplies "$or" out, so a Policy is a list of alternatives, each a tree of keys with
// conditions at its leaves. Amazon's limits bound that list, so the cost of Matches is linear in
// the size of the message.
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
