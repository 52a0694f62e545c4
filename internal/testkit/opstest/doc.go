// Package opstest checks that the console, the command line and the API under /v1/ agree. Each
// test performs an operation through all three, on a single node and at a follower of a cluster.
// The servers run in the test's process and keep their data in memory. The package has only tests.
package opstest
