// Package topiccmd has the commands for topics, streams and their readers: topic, stream, group, channel and
// sorted-set. The command schema, which the help lists with them, is in package schemacmd.
package topiccmd
