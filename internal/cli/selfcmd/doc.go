// Package selfcmd has the commands about the command line itself: manual, profile and version.
package selfcmd
