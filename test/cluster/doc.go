// Package cluster runs clusters of real servers under real clients, injects faults, and checks
// the guarantees that the clients were given.
package cluster
