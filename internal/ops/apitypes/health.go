package apitypes

import "time"

// Health is the answer to GET /v1/health.
type Health struct {
	// Healthy is false if any check is critical, or if a check named in the request has a
	// warning.
	Healthy bool    `json:"healthy" yaml:"healthy"`
	Checks  []Check `json:"checks" yaml:"checks"`
}

// Check is the result of one health check.
type Check struct {
	Name   string `json:"name" yaml:"name"`
	Status string `json:"status" yaml:"status"`
	// Message is for humans; its wording may change.
	Message string `json:"message" yaml:"message"`
}

// The statuses of a check.
const (
	StatusOK       = "ok"
	StatusWarning  = "warning"  // an operator should investigate
	StatusCritical = "critical" // clients are refused, or would be after one more failure
)

// The thresholds of checks, unless a request sets others.
const (
	DefaultMaxLag          = 5 * time.Minute
	DefaultCertificateDays = 30
)
