// Package lab gives the nodes of a test a network and disks that can fail.
//
// A Lab is up to four machines connected to a router, each in its own network namespace. The test
// and its clients run in the router's namespace. No interface leads to the host's network, whose
// firewall rules and routes stay untouched. A Lab and its disks need root.
//
// Proxies need no privileges, but can only cut the connections between nodes.
package lab
