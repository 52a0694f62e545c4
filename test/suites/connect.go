package main

import _ "embed"

//go:embed clients/connect.py
var connectPython string

// connectpy uses every call of a Python client of Kafka Connect's REST API. The client's own tests use mocks.
func connectpy() suite {
	return pythonSuite("connectpy", toolPython, func(s *server) string { return "http://" + s.http + "/v1/connect" },
		connectPython, "kafka-connect-py==1.0.0")
}
