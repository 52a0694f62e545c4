package function

import (
	"bytes"
	"errors"
	"net/url"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

var (
	errURL       = errors.New("the text is not a valid URL")
	errURLEscape = errors.New("a % in the text is not followed by two hexadecimal digits")
)

func defineURLs(r *registry) {
	r.category = "URLs"
	r.define("URL_ENCODE_PARAM", "Escapes a text for use in a URL's query.").row("text STRING -> STRING", encodeParameter)
	r.define("URL_DECODE_PARAM", "Reverses URL_ENCODE_PARAM.").
		row("text STRING -> STRING", func(c *Context, a []types.Value) (types.Value, error) {
			text, err := url.QueryUnescape(string(a[0].Bytes))
			if err != nil {
				return fail(errURLEscape)
			}
			return c.keepText(text)
		})
	part := func(name, description, signature string, get func(u *url.URL, a []types.Value) (string, bool)) {
		r.define("URL_EXTRACT_"+name, description).row(signature, func(c *Context, a []types.Value) (types.Value, error) {
			u, err := parseURL(a[0].Bytes)
			if err != nil {
				return fail(err)
			}
			text, ok := get(u, a)
			if !ok {
				return null()
			}
			return c.keepText(text)
		})
	}
	const text = "url STRING -> STRING"
	part("PROTOCOL", "The scheme, such as https.", text, func(u *url.URL, a []types.Value) (string, bool) {
		return string(a[0].Bytes[:len(u.Scheme)]), u.Scheme != ""
	})
	part("HOST", "The host's name or address.", text, func(u *url.URL, _ []types.Value) (string, bool) {
		return strings.TrimSuffix(u.Host, ":"+u.Port()), u.Host != ""
	})
	part("PATH", "The path, decoded.", text, func(u *url.URL, _ []types.Value) (string, bool) { return u.Path, u.Opaque == "" })
	part("QUERY", "The part after the question mark, decoded.", text, func(u *url.URL, _ []types.Value) (string, bool) {
		query, err := url.PathUnescape(u.RawQuery)
		return query, err == nil && (query != "" || u.ForceQuery)
	})
	part("FRAGMENT", "The part after the #, decoded.", text, func(u *url.URL, a []types.Value) (string, bool) {
		return u.Fragment, bytes.IndexByte(a[0].Bytes, '#') >= 0
	})
	part("PARAMETER", "The first value of a parameter of the query, decoded.", "url STRING; name STRING -> STRING", queryParameter)
	r.define("URL_EXTRACT_PORT", "The port, if the URL names one.").row("url STRING -> INT", urlPort)
}

func parseURL(text []byte) (*url.URL, error) {
	u, err := url.Parse(string(text))
	if err != nil || bytes.ContainsAny(text, " \"<>\\^`{|}") {
		return nil, errURL
	}
	return u, nil
}

func urlPort(_ *Context, a []types.Value) (types.Value, error) {
	u, err := parseURL(a[0].Bytes)
	if err != nil {
		return fail(err)
	}
	if port, err := strconv.ParseInt(u.Port(), 10, 32); err == nil {
		return integer(port)
	}
	return null()
}

func (c *Context) keepText(text string) (types.Value, error) {
	return c.keep(append(c.Arena.Begin(), strings.ToValidUTF8(text, "\uFFFD")...))
}

func queryParameter(u *url.URL, a []types.Value) (string, bool) {
	for parameter := range strings.SplitSeq(u.RawQuery, "&") {
		name, value, hasValue := strings.Cut(parameter, "=")
		if name, err := url.PathUnescape(name); err == nil && name == string(a[1].Bytes) {
			value, err = url.PathUnescape(value)
			return value, hasValue && err == nil
		}
	}
	return "", false
}

func isLetter(c byte) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' }

func encodeParameter(c *Context, a []types.Value) (types.Value, error) {
	const digits = "0123456789ABCDEF"
	out := c.Arena.Begin()
	for _, b := range a[0].Bytes {
		switch {
		case len(out) > types.MaxValueBytes:
			return fail(ErrTooLarge)
		case isLetter(b) || isDigit(b) || strings.IndexByte("-_.*", b) >= 0:
			out = append(out, b)
		case b == ' ':
			out = append(out, '+')
		default:
			out = append(out, '%', digits[b>>4], digits[b&15])
		}
	}
	return c.keep(out)
}
