// Package cputime tells benchmarks and the simulator how much processor time they have used.
package cputime
