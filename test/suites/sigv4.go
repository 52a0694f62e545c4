package main

import "path/filepath"

// sigv4 is Amazon's test vectors for Signature Version 4. They are signed for a fixed
// moment, so a test of the verifier reads them, not a running server.
func sigv4() suite {
	return suite{
		name: "sigv4", about: "Amazon's signature vectors in botocore 1.45.8", needs: []tool{toolPython},
		run: func(e *env, skipped []string) (results, error) {
			_, source, err := e.pythonSource("botocore==1.45.8")
			if err != nil {
				return nil, err
			}
			vectors := filepath.Join(source, "tests", "unit", "auth", "aws4_testsuite")
			return e.goTest("../internal/protocol/aws", nil, skipped, "-run=TestSignatureVectors", "-vectors="+vectors)
		},
	}
}
