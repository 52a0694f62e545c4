// Package cli is the command line: the server and its tools in one binary. The tools use only
// public protocols, so they work against a remote server and against other Kafka servers.
//
// Commands have the form "noun verb". Results go to stdout in the form that --format selects;
// errors and hints go to stderr. The exit codes in command/errors.go are stable.
//
// This package assembles the commands and runs one. Each group of commands in 'polylog --help' is a package
// (help_groups.go), and package command has what they share. The tests here run whole command lines.
package cli
