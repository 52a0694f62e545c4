// Package sinks tests the S3 and HTTP connectors and webhooks of the real binary.
package sinks
