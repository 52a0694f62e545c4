// Package selfcmd has the commands about the command line itself: profile and version.
package selfcmd
