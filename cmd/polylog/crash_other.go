//go:build !unix

package main

// abortOnCrash does nothing on systems without signals.
func abortOnCrash() {}
