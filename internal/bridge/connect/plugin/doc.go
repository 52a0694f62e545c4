// Package plugin is what a connector or a transform implements, and what it can use (ADR 59). It knows
// nothing of the broker; package connect runs the plugins.
//
// A task is ordinary blocking code on a goroutine of its own:
//
//	Class.New ─► RunSource or RunSink ─► returns Temporary(err) ─► pause of 1 s to 1 min ─┐
//	                  ▲               └► returns another error ─► the connector is FAILED │
//	                  └───────────────────────────────────────────────────────────────────┘
//
// Each run starts from the last commit. Its context ends when the connector is changed or paused, or
// when another node takes over. The node may notice that late, so a deposed task can still be writing
// to the outside system, and each connector needs a fence of its own there.
//
// The simulator runs a task as a coroutine. A connector that it should test therefore takes its time
// from the Task, and blocks only in methods of the Task or of an interface of its own that the
// simulator fakes. Goroutines, channels and timeouts belong behind that interface.
package plugin
