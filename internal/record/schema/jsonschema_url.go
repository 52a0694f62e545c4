package schema

import (
	"cmp"
	"encoding/hex"
	"path"
	"regexp"
	"strings"
)

// The URLs of $id and $ref are only names, which are compared as text.

// baseURL is the URL of a schema without an $id.
const baseURL = "registry:///"

// urlParts splits a URL without a fragment into scheme, authority, path and query.
var urlParts = regexp.MustCompile(`(?s)^([^:/?]+:)?(//[^/?]*)?([^?]*)(.*)$`)

// resolveURL resolves a reference against base as RFC 3986 describes. The address is "" if it
// is too long. The fragment is unescaped.
func resolveURL(base, reference string) (address, fragment string) {
	reference, fragment, _ = strings.Cut(reference, "#")
	fragment = unescapeURL(fragment)
	if reference == "" {
		return base, fragment
	}
	b, r := urlParts.FindStringSubmatch(base), urlParts.FindStringSubmatch(reference)
	scheme, authority, file, query := cmp.Or(r[1], b[1]), r[2], r[3], r[4]
	if r[1] == "" && authority == "" {
		authority = b[2]
		if file == "" {
			file = b[3]
		} else if file[0] != '/' {
			folder, _ := path.Split(b[3])
			file = cmp.Or(folder, "/") + file
		}
	}
	if folder, name := path.Split(file); folder != "" {
		file = strings.TrimSuffix(path.Clean(folder), "/") + "/" + name
	}
	address = scheme + authority + file + query
	if len(address) > maxNameLen {
		return "", fragment
	}
	return address, fragment
}

var urlEscape = regexp.MustCompile(`%[[:xdigit:]]{2}`)

func unescapeURL(text string) string {
	return urlEscape.ReplaceAllStringFunc(text, func(escape string) string {
		b, _ := hex.DecodeString(escape[1:]) // the pattern admits only hexadecimal digits
		return string(b)
	})
}
