package aws

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	algorithm  = "AWS4-HMAC-SHA256"
	terminator = "aws4_request"
	longDate   = "20060102T150405Z"
	shortDate  = "20060102"
)

// signature is a request's Signature Version 4 data, from the Authorization header or from a
// presigned URL.
type signature struct {
	key                   string // the id of the access key
	date, region, service string // the scope
	headers               []string
	sum                   string // hexadecimal
	at                    string // when it was signed
	presigned             bool
	expires               time.Duration // validity period of a presigned URL
}

// signatureOf returns the signature of a request, nil if it has none.
func signatureOf(r *http.Request) (*signature, error) {
	s := &signature{}
	var credential, headers string
	if header := r.Header.Get("Authorization"); header != "" {
		words, isOurs := strings.CutPrefix(header, algorithm)
		if !isOurs {
			return nil, ErrIncomplete.Say("Authorization header must begin with '%s'.", algorithm)
		}
		for part := range strings.SplitSeq(words, ",") {
			name, value, _ := strings.Cut(strings.TrimSpace(part), "=")
			switch name {
			case "Credential":
				credential = value
			case "SignedHeaders":
				headers = value
			case "Signature":
				s.sum = value
			}
		}
		s.at = r.Header.Get("X-Amz-Date")
		if s.at == "" {
			s.at = r.Header.Get("Date")
		}
	} else {
		if !strings.Contains(r.URL.RawQuery, "X-Amz-Signature=") {
			return nil, nil
		}
		q := r.URL.Query()
		if q.Get("X-Amz-Algorithm") != algorithm {
			return nil, ErrIncomplete.Say("X-Amz-Algorithm must be '%s'.", algorithm)
		}
		credential, headers, s.sum, s.at = q.Get("X-Amz-Credential"), q.Get("X-Amz-SignedHeaders"), q.Get("X-Amz-Signature"), q.Get("X-Amz-Date")
		seconds, err := strconv.Atoi(q.Get("X-Amz-Expires"))
		s.presigned, s.expires = true, time.Duration(seconds)*time.Second
		if err != nil || seconds < 0 || seconds > int(maxExpires/time.Second) {
			return nil, ErrIncomplete.Say("X-Amz-Expires must be 0 to %d seconds.", maxExpires/time.Second)
		}
	}
	return s, s.parse(credential, headers)
}

// parse splits and validates the signature's Credential and SignedHeaders values.
func (s *signature) parse(credential, headers string) error {
	scope := strings.Split(credential, "/") // an access key id contains no slash
	if len(scope) != 5 || scope[4] != terminator {
		return ErrIncomplete.Say("Credential must have the form <key>/<date>/<region>/<service>/%s.", terminator)
	}
	s.key, s.date, s.region, s.service = scope[0], scope[1], scope[2], scope[3]
	s.headers = strings.Split(headers, ";")
	if headers == "" || s.sum == "" || s.at == "" || len(s.headers) > maxSigned {
		return ErrIncomplete.Say("A signature needs a date, SignedHeaders and Signature.")
	}
	if !slices.Contains(s.headers, "host") && !slices.Contains(s.headers, ":authority") { // HTTP/2 calls the Host header :authority
		return ErrIncomplete.Say("'Host' must be one of the SignedHeaders.")
	}
	return nil
}

// verify checks the signature against the request, the hash of its body, and the key's secret.
func (s *signature) verify(r *http.Request, body [sha256.Size]byte, secret []byte, now time.Time) error {
	at, err := time.Parse(longDate, s.at)
	if err != nil {
		if at, err = http.ParseTime(s.at); err != nil {
			return ErrIncomplete.Say("The date of the signature must have the form %s.", longDate)
		}
	}
	end := at.Add(skew)
	if s.presigned {
		end = at.Add(s.expires)
	}
	switch {
	case now.After(end):
		return ErrRequestTooOld.Say("Signature expired: it is good until %s, and now is %s.",
			end.UTC().Format(longDate), now.UTC().Format(longDate))
	case at.After(now.Add(skew)):
		return ErrBadSignature.Say("Signature not yet current: it was made at %s, and now is %s.",
			at.UTC().Format(longDate), now.UTC().Format(longDate))
	case at.UTC().Format(shortDate) != s.date:
		return ErrBadSignature.Say("The date in Credential is not that of the signature.")
	}
	if name := s.unsignedSelector(r); name != "" {
		return ErrBadSignature.Say("The header %s decides what the request does, so it must be one of the SignedHeaders.", name)
	}
	toSign := s.stringToSign(at, s.canonical(r, body))
	given, err := hex.DecodeString(s.sum)
	if err != nil || !hmac.Equal(given, s.sign(secret, toSign)) {
		return ErrBadSignature.Say("The request signature we calculated does not match the signature you provided. Check your AWS Secret Access Key and signing method.")
	}
	return nil
}

// unsignedSelector returns the name of a header that selects the operation or its arguments but
// is not covered by the signature, or "" if there is none. Such requests are refused, because
// the holder of a presigned URL could otherwise change its meaning by adding the header.
func (s *signature) unsignedSelector(r *http.Request) string {
	name := ""
	switch {
	case r.Header.Get("X-Amz-Target") != "":
		name = "X-Amz-Target"
	case r.ContentLength != 0 && !hasFormBody(r): // this Content-Type makes the server ignore the parameters in the body
		name = "Content-Type"
	}
	if slices.ContainsFunc(s.headers, func(signed string) bool { return strings.EqualFold(signed, name) }) {
		return ""
	}
	return name
}

// hasFormBody reports whether the body of a Query request holds parameters.
func hasFormBody(r *http.Request) bool {
	return !strings.HasPrefix(r.Header.Get("Content-Type"), "application/x-amz-")
}

func (s *signature) stringToSign(at time.Time, canonical []byte) []byte {
	sum := sha256.Sum256(canonical)
	b := append([]byte(algorithm), '\n')
	b = append(at.UTC().AppendFormat(b, longDate), '\n')
	b = append(b, strings.Join([]string{s.date, s.region, s.service, terminator}, "/")...)
	return hex.AppendEncode(append(b, '\n'), sum[:])
}

func (s *signature) sign(secret, text []byte) []byte {
	key := append([]byte("AWS4"), secret...)
	for _, part := range [...]string{s.date, s.region, s.service, terminator} {
		key = mac(key, []byte(part))
	}
	return mac(key, text)
}

func mac(key, text []byte) []byte {
	h := hmac.New(sha256.New, key)
	_, _ = h.Write(text) // it cannot fail
	return h.Sum(nil)
}

// canonical returns the request in the one form that is signed.
func (s *signature) canonical(r *http.Request, body [sha256.Size]byte) []byte {
	b := append([]byte(r.Method), '\n')
	b = append(appendPath(b, normalPath(r)), '\n')
	b = append(appendCanonicalQuery(b, r.URL.RawQuery), '\n')
	for _, name := range s.headers {
		b = append(append(b, name...), ':')
		b = append(appendHeader(b, r, name), '\n')
	}
	b = append(b, '\n')
	b = append(append(b, strings.Join(s.headers, ";")...), '\n')
	return hex.AppendEncode(b, body[:])
}

// normalPath returns a request's path as it is signed: still escaped, and without dot segments
// and repeated slashes.
func normalPath(r *http.Request) string {
	sent, _, _ := strings.Cut(r.RequestURI, "?")
	if r.URL.Scheme != "" || sent == "" { // a proxy-style absolute URL
		sent = r.URL.EscapedPath()
	}
	clean := path.Clean("/" + sent)
	if clean != "/" && strings.HasSuffix(sent, "/") {
		return clean + "/"
	}
	return clean
}

// pathOf returns the path that operations see. It is derived from the signed form, so that two
// paths with the same signature cannot name different queues.
func pathOf(r *http.Request) string {
	if r.RequestURI == "/" {
		return "/"
	}
	normal := normalPath(r)
	if p, err := url.PathUnescape(normal); err == nil {
		return p
	}
	return normal
}

// appendPath appends a normalized path, URI-encoded a second time, as the signatures of all
// services except S3 require.
func appendPath(dst []byte, normal string) []byte {
	for part := range strings.SplitSeq(normal[1:], "/") {
		dst = appendEncoded(append(dst, '/'), part)
	}
	return dst
}

// appendCanonicalQuery appends a URL's parameters in sorted order, except for the signature
// itself.
func appendCanonicalQuery(dst []byte, raw string) []byte {
	var all [][]byte
	for one := range strings.SplitSeq(raw, "&") {
		name, value, _ := strings.Cut(one, "=")
		if one == "" || name == "X-Amz-Signature" {
			continue
		}
		x := append(appendEncoded(nil, decoded(name)), '=')
		all = append(all, appendEncoded(x, decoded(value)))
	}
	slices.SortFunc(all, comparePairs)
	return append(dst, bytes.Join(all, []byte("&"))...)
}

// comparePairs orders by name, then by value: "a=1" stands before "a-b=1".
func comparePairs(a, b []byte) int {
	aName, aValue, _ := bytes.Cut(a, []byte("="))
	bName, bValue, _ := bytes.Cut(b, []byte("="))
	if c := bytes.Compare(aName, bName); c != 0 {
		return c
	}
	return bytes.Compare(aValue, bValue)
}

func decoded(s string) string {
	if t, err := url.QueryUnescape(s); err == nil {
		return t
	}
	return s
}

// appendEncoded encodes all but letters, digits and -_.~.
func appendEncoded(dst []byte, s string) []byte {
	const digits = "0123456789ABCDEF"
	for i := range len(s) {
		switch c := s[i]; {
		case c|0x20 >= 'a' && c|0x20 <= 'z', c >= '0' && c <= '9', c == '-', c == '_', c == '.', c == '~':
			dst = append(dst, c)
		default:
			dst = append(dst, '%', digits[c>>4], digits[c&15])
		}
	}
	return dst
}

// appendHeader appends the values of a header, without needless spaces.
func appendHeader(dst []byte, r *http.Request, name string) []byte {
	switch name {
	case "host", ":authority":
		return append(dst, r.Host...)
	case "content-length":
		return strconv.AppendInt(dst, max(0, r.ContentLength), 10)
	}
	for i, v := range r.Header.Values(name) {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, strings.Join(strings.Fields(v), " ")...)
	}
	return dst
}
