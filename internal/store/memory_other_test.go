//go:build !linux || portable

package store

// memoryIsGivenBack says whether memory.rest releases pages to the system.
const memoryIsGivenBack = false
