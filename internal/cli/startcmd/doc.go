// Package startcmd has the commands that start a server, and those with which a user first tries it: serve, run,
// produce, consume and env.
package startcmd
