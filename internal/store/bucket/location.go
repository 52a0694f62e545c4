package bucket

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// This file parses the parts that the URLs of all stores share.

// keyPrefix returns the text that precedes every key. It is empty or ends with "/".
func keyPrefix(u *url.URL) (string, error) {
	prefix := strings.Trim(u.Path, "/")
	if prefix == "" {
		return "", nil
	}
	return prefix + "/", CheckKey(prefix)
}

// parameters returns the query of a URL, which may have only the known parameters.
func parameters(u *url.URL, known ...string) (url.Values, error) {
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return nil, err
	}
	for name := range query {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("the URL has the parameter %q; it may have only %s", name, strings.Join(known, " and "))
		}
	}
	return query, nil
}

func parseEndpoint(text string) (*url.URL, error) {
	e, err := url.Parse(text)
	if err != nil || e.Scheme != "http" && e.Scheme != "https" || e.Host == "" || e.User != nil {
		return nil, errors.New("not the URL of a server")
	}
	return e, nil
}
