// Package seaweed starts SeaweedFS on loopback, for tests that need an S3 server that checks signatures.
package seaweed
