// Package tierstest tests package broker/tiers in a whole broker, with a virtual clock and buckets
// in memory. The package has only tests.
package tierstest
