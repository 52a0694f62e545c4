package bucket

import (
	"fmt"
	"net/url"
)

func openS3(u *url.URL, _ Credentials) (Bucket, error) {
	return nil, fmt.Errorf("%w: %s", ErrInvalid, u)
}
