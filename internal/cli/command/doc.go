// Package command is what all commands of the command line share: the environment and flags of an invocation,
// the clients of Kafka's protocol and of the HTTP API, profiles, output, errors and exit codes.
//
// It defines no command itself. Code that only one group of commands needs belongs in that group's package.
package command
