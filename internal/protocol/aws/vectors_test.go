package aws

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

var vectors = flag.String("vectors", "", "folder of Amazon's test suite for Signature Version 4")

// TestSignatureVectors verifies the signed requests of Amazon's test suite, which
// `make suites SUITES=sigv4` takes from botocore's source package.
func TestSignatureVectors(t *testing.T) {
	if *vectors == "" {
		t.Skip("needs -vectors")
	}
	// The suite's documented example key, and the time of all its requests.
	const secret = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY"
	at := time.Date(2015, 8, 30, 12, 36, 0, 0, time.UTC)
	header := regexp.MustCompile(`Authorization:.*`)
	files, _ := filepath.Glob(filepath.Join(*vectors, "*", "*.sreq"))
	deeper, _ := filepath.Glob(filepath.Join(*vectors, "*", "*", "*.sreq"))
	if len(files) == 0 {
		t.Fatalf("no requests in %s", *vectors)
	}
	for _, file := range append(files, deeper...) {
		t.Run(filepath.Base(filepath.Dir(file)), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			authorization, err := os.ReadFile(strings.TrimSuffix(file, ".sreq") + ".authz")
			if err != nil {
				t.Fatal(err)
			}
			head, body, _ := strings.Cut(string(text), "\n\n")
			// Take the Authorization header from the .authz file: botocore checks only those
			// files, and one .sreq file has a different header than its .authz file.
			head = header.ReplaceAllLiteralString(strings.TrimSpace(head), "Authorization: "+string(authorization))
			if err := verified(t, head+"\n\n"+body, secret, at); err != nil {
				t.Error(err)
			}
		})
	}
}
