package readme

import (
	"testing"

	"github.com/polylog-mq/polylog/test/seaweed"
)

// startS3 starts an object store, and returns the variables by which the pages name it.
func startS3(t *testing.T) []string {
	return []string{
		"S3_URL=http://" + seaweed.Start(t), "BUCKET=" + seaweed.Bucket, "AWS_DEFAULT_REGION=us-east-1",
		"AWS_ACCESS_KEY_ID=" + seaweed.AccessKey, "AWS_SECRET_ACCESS_KEY=" + seaweed.SecretKey,
	}
}
